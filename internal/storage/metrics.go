package storage

import (
	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the metrics of all directories. None is labeled by topic or partition.
type metrics struct {
	fsync       prometheus.Histogram
	volumeSync  prometheus.Histogram
	walSync     prometheus.Histogram
	walFailures prometheus.Counter
	walBypasses prometheus.Counter
	rounds      prometheus.Counter
	checkpoint  prometheus.Histogram

	appendedBatches prometheus.Counter
	appendedBytes   prometheus.Counter
	duplicates      prometheus.Counter
	rolls           prometheus.Counter
	failures        prometheus.Counter
	readErrors      prometheus.Counter
	corruptions     prometheus.Counter
	repairs         prometheus.Counter
	indexRebuilds   prometheus.Counter
	cleanings       prometheus.Counter
	cleanerSeconds  prometheus.Counter
	cleanerRead     prometheus.Counter
	cleanerWrote    prometheus.Counter
	cleanerRemoved  prometheus.Counter
	dirtyRatio      prometheus.Gauge
	deleted         *prometheus.CounterVec // by reason

	recovered       *prometheus.CounterVec // by outcome: clean, scanned or offline
	recoveryScanned prometheus.Counter
	recoveryCut     prometheus.Counter
	recoverySeconds prometheus.Gauge
}

// Values of the labels "reason" and "how".
const (
	deletedByTime, deletedBySize, deletedByStart       = "retention_time", "retention_size", "log_start"
	deletedByTruncation, deletedByCompaction           = "truncation", "compaction"
	deletedForSpace                                    = "disk_space"
	recoveredClean, recoveredScanned, recoveredOffline = "clean", "scanned", "offline"
)

func newMetrics(r prometheus.Registerer, set *Directories) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: "chronik", Subsystem: "log", Name: name, Help: help})
	}
	vec := func(name, help, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "chronik", Subsystem: "log", Name: name, Help: help}, []string{label})
	}
	seconds := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "chronik", Subsystem: "log", Name: name, Help: help,
			Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 5, 10},
		})
	}
	m := &metrics{
		fsync:           seconds("fsync_seconds", "Duration of fdatasync calls on segment files."),
		volumeSync:      seconds("volume_sync_seconds", "Duration of file system syncs (syncfs), which replace one fdatasync per log."),
		walSync:         seconds("wal_sync_seconds", "Duration of write-ahead log commits, which replace one fdatasync per log."),
		walFailures:     counter("wal_failures_total", "I/O errors of the write-ahead log. Segments are flushed directly until it is recreated."),
		walBypasses:     counter("wal_bypasses_total", "Small flushes that synced their own segment, because the write-ahead log had no room. It takes one partition for every eight file descriptors that the process may open, and at most 16,384."),
		rounds:          counter("flush_rounds_total", "Flush rounds run by the committer."),
		checkpoint:      seconds("checkpoint_seconds", "Duration of recovery point checkpoint writes."),
		appendedBatches: counter("appended_batches_total", "Record batches appended."),
		appendedBytes:   counter("appended_bytes_total", "Bytes appended."),
		duplicates:      counter("duplicate_batches_total", "Duplicate batches from idempotent producers that were already in the log."),
		rolls:           counter("segment_rolls_total", "Segments rolled because the active segment reached its size or age limit."),
		failures:        counter("failures_total", "Logs fenced by a disk failure."),
		readErrors:      counter("read_errors_total", "Reads that failed with a disk error."),
		corruptions:     counter("corrupt_batches_total", "Corrupt batches found by reads and by recovery."),
		repairs:         counter("repaired_ranges_total", "Corrupt or missing offset ranges that were repaired."),
		indexRebuilds:   counter("index_rebuilds_total", "Indexes rebuilt because they did not match the segment data."),
		cleanings:       counter("cleanings_total", "Log compaction passes."),
		cleanerSeconds:  counter("cleaner_seconds_total", "Time spent in compaction passes, including throttling."),
		cleanerRead:     counter("cleaner_read_bytes_total", "Bytes of the segments that compaction read and rewrote."),
		cleanerWrote:    counter("cleaner_written_bytes_total", "Bytes of the new segments that compaction wrote."),
		cleanerRemoved:  counter("cleaner_removed_records_total", "Records removed by compaction."),
		dirtyRatio: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "chronik", Subsystem: "log", Name: "cleaner_max_dirty_ratio", Help: "Highest dirty ratio of any compacted log at the " +
			"log cleaner's last check."}),
		deleted:         vec("segments_deleted_total", "Segments deleted.", "reason"),
		recovered:       vec("recovered_total", "Logs opened at startup.", "how"),
		recoveryScanned: counter("recovery_scanned_bytes_total", "Bytes that recovery read and checked."),
		recoveryCut:     counter("recovery_truncated_bytes_total", "Bytes that recovery truncated as torn writes."),
		recoverySeconds: prometheus.NewGauge(prometheus.GaugeOpts{Namespace: "chronik", Subsystem: "log", Name: "recovery_seconds", Help: "Time taken to open all logs at startup."}),
	}
	for _, reason := range []string{deletedByTime, deletedBySize, deletedByStart, deletedByTruncation, deletedByCompaction, deletedForSpace} {
		m.deleted.WithLabelValues(reason)
	}
	for _, how := range []string{recoveredClean, recoveredScanned, recoveredOffline} {
		m.recovered.WithLabelValues(how)
	}
	if r != nil {
		m.register(r, set)
	}
	return m
}

// register adds the metrics to a registry, with gauges that are computed when they are read.
func (m *metrics) register(r prometheus.Registerer, set *Directories) {
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "chronik", Subsystem: "log", Name: name, Help: help}, value)
	}
	total := func(f func(*Directory) int64) func() float64 {
		return func() float64 {
			var n int64
			for _, d := range set.All() {
				n += f(d)
			}
			return float64(n)
		}
	}
	sum := func(f func(*Log) int64) func() float64 {
		return total(func(d *Directory) (n int64) {
			for _, l := range d.Logs() {
				n += f(l)
			}
			return n
		})
	}
	r.MustRegister(m.fsync, m.volumeSync, m.walSync, m.walFailures, m.walBypasses, m.rounds, m.checkpoint, m.appendedBatches, m.appendedBytes, m.duplicates, m.rolls, m.failures,
		m.readErrors, m.corruptions, m.repairs, m.indexRebuilds, m.cleanings, m.cleanerSeconds, m.cleanerRead, m.cleanerWrote, m.cleanerRemoved, m.dirtyRatio, m.deleted, m.recovered, m.recoveryScanned, m.recoveryCut, m.recoverySeconds,
		gauge("partitions", "Logs in the online data directories.", sum(func(*Log) int64 { return 1 })),
		gauge("partitions_offline", "Logs that reject appends because of a disk failure or corrupt data.", sum(func(l *Log) int64 {
			if l.health.failure.Load() != nil {
				return 1
			}
			return 0
		})),
		gauge("partitions_unreadable", "Logs with records that were unreadable at the last attempt by a consumer or the node.", sum(func(l *Log) int64 {
			if l.Unreadable() != nil {
				return 1
			}
			return 0
		})),
		gauge("uncleanable_partitions", "Logs on which compaction failed. They are not compacted again until the next restart or repair.", sum(func(l *Log) int64 {
			if l.cleaning.failed.Load() {
				return 1
			}
			return 0
		})),
		gauge("producer_ids", "Idempotent producers tracked for duplicate detection.", total(func(d *Directory) int64 { return d.producers.Load() })),
		gauge("segments", "Segment files.", sum(func(l *Log) int64 { return int64(l.Segments()) })),
		gauge("bytes", "Bytes in segment files.", sum((*Log).Size)),
		gauge("preallocated_bytes", "Bytes that are preallocated for segment files and hold no records yet.", total(func(d *Directory) int64 { return d.preallocator.unused() })),
		gauge("wal_bytes", "Bytes of the write-ahead log that a recovery would read.", total(func(d *Directory) int64 { return d.wal.Used() })),
		gauge("open_segments", "Open segment files.", total(func(d *Directory) int64 { return int64(d.files.len()) })),
		gauge("dir_free_bytes", "Free space of the file system that holds the data directory, or the fullest of several.", func() float64 {
			_, free := set.fullest()
			return float64(free)
		}),
		gauge("dir_total_bytes", "Size of the file system that holds the data directory, or the fullest of several.", func() float64 {
			size, _ := set.fullest()
			return float64(size)
		}),
	)
}

func (m *metrics) appended(batches int, bytes int64) {
	m.appendedBatches.Add(float64(batches))
	m.appendedBytes.Add(float64(bytes))
}
