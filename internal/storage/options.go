package storage

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// LogID names a log: the partition, and the topic id, which tells a topic from an older one of its name.
type LogID struct {
	Topic     string
	Partition int32
	TopicID   [16]byte
}

// String returns topic-partition, which is also the name of the log's directory.
func (id LogID) String() string { return fmt.Sprintf("%s-%d", id.Topic, id.Partition) }

// compare orders logs by name.
func (id LogID) compare(other LogID) int {
	return cmp.Or(cmp.Compare(id.Topic, other.Topic), cmp.Compare(id.Partition, other.Partition))
}

// Known reports whether it is known which topic the log belongs to. It is not if the file that says so cannot be read, and the recovery points are lost.
// Such a log is offline, and may be anybody's: it is not to be removed.
func (id LogID) Known() bool { return id.TopicID != [16]byte{} }

// RetainNothing stands for retention.ms=0 and retention.bytes=0 in LogOptions, where 0 is the default.
const RetainNothing = math.MinInt64

// LogOptions are the properties of a topic that concern its logs, named as Kafka's. A zero value stands for Kafka's default.
type LogOptions struct {
	SegmentBytes       int32 // segment.bytes; default 1 GiB
	SegmentMillis      int64 // segment.ms, by the wall clock since the segment began, or by the timestamps since its first batch; default 7 days
	SegmentJitter      int64 // segment.jitter.ms: a random part of it is taken off SegmentMillis
	SegmentIndexBytes  int32 // segment.index.bytes; default 10 MiB
	IndexIntervalBytes int32 // index.interval.bytes; default 4096

	RetentionMillis int64         // retention.ms; -1 for ever; default for ever, the caller sets Kafka's 7 days
	RetentionBytes  int64         // retention.bytes; -1 for no limit; default no limit
	FileDeleteDelay time.Duration // file.delete.delay.ms; 0 deletes files as soon as possible

	// RetainUntil is the time before which no record expires. It does not keep the local copies of tiered records.
	RetainUntil int64

	// Tiered restricts retention to the segments below Log.TieredEnd. Its limits are then local.retention.*.
	Tiered bool

	// WriteCaching lets the flush follow an append by up to 256 KiB (a follower: 4 MiB) or 100 ms,
	// or FlushMessages or FlushMillis if they are less (write.caching, flush.messages, flush.ms).
	// Without it every append asks for a flush at once.
	WriteCaching  bool
	FlushMessages int64
	FlushMillis   int64

	Compacted              bool    // cleanup.policy has compact
	DeleteRetentionMillis  int64   // delete.retention.ms; with 0 the second pass over a tombstone removes it
	MinCompactionLagMillis int64   // min.compaction.lag.ms
	MaxCompactionLagMillis int64   // max.compaction.lag.ms; default no limit
	MinCleanableDirtyRatio float64 // min.cleanable.dirty.ratio
	// CompactActiveFrom is the size from which on the cleaner seals an active segment that makes the log dirty enough to be cleaned. With 0
	// records stay until segment.bytes or segment.ms has sealed their segment, which readers may rely on.
	CompactActiveFrom int64
	Deltas            compaction.Deltas
	// HoldImported delays the compaction of Kafka's segments for an hour after each start, until the import is finished.
	HoldImported bool

	Internal bool // an internal topic: on a full disk it may use a part of the reserve, and a batch larger than a segment is one by itself

	LogAppendTime bool // message.timestamp.type=LogAppendTime
	Preallocate   bool // preallocate: reserve a segment's space in full steps from the start
}

// DirectoryOptions are the options of a Directory.
type DirectoryOptions struct {
	FS   vfs.FS
	Path string // the data directory; it must exist

	Clock      clock.Clock           // nil: the machine's
	Logger     *slog.Logger          // nil: silent
	Registerer prometheus.Registerer // nil: metrics are kept and not shown

	// OnFlush is called at the end of a round of flushes with the logs whose flushed offset has moved, by one goroutine at a time. It may
	// read the slice until it returns. It must not call Flush or Close, which wait for the round.
	OnFlush func(moved []*Log)
	// OnFail is called once for a log that a disk failure has fenced, by any goroutine. The caller may be changing the log's files, so OnFail
	// must not truncate, trim, delete or close the log itself. It is not called for logs that Recover could not recover: their Err is set.
	OnFail func(l *Log, err error)

	// OnCorruption is called when a log needs a repair (Log.NeedsRepair). It must not block. Without it, nothing
	// waits for repairs.
	OnCorruption func()

	// Needed reports whether the files of a log that was set aside are still needed when StrayDelay is over. Then they stay for longer, unless the disk is nearly
	// full. Nil: they are not.
	Needed func(LogID) bool

	// Clean is set if the last stop was clean and no later start has changed the directory
	// (datadir.LoadCleanShutdown). Logs are then opened without reading their data.
	Clean bool
	// Reserve is the directory's; nil: no space is kept for a full disk.
	Reserve *datadir.Reserve
	// BootID identifies this boot of the machine (datadir.BootID); empty if it is not known. If it has not changed since the last run, the
	// page cache may hold data that a failed flush has not brought to the disk.
	BootID string

	// Defaults are the options of the logs that Recover finds, until SetOptions.
	Defaults LogOptions

	Cleaner CleanerOptions

	// TailBytes is the memory for recent small appends, which serves readers and the write-ahead log. With 0, all
	// reads and flushes use the segment files.
	TailBytes int64
	// WALBytes is the size of the write-ahead log; default 64 MiB, or less on a small disk.
	WALBytes int64

	RecoveryThreads    int           // logs recovered at the same time; default 8
	FlushThreads       int           // concurrent fdatasyncs; default 8
	VolumeSyncLogs     int           // a flush of at least so many logs is one sync of their file system; default 16
	MaxOpenFiles       int           // segment files kept open without users; default 4096, or an eighth of the files that the process may open if that is less
	RetentionInterval  time.Duration // between two runs of retention; default 5 min
	CheckpointInterval time.Duration // between two recovery-point checkpoints while logs grow; default 1 s
	WatermarkInterval  time.Duration // between two writes of the high watermarks while they rise; default 5 s
	ProducerExpiration time.Duration // producer ids silent for longer are forgotten; default 24 h
	StrayDelay         time.Duration // how long a stray log's files are kept at least; default 10 min
}
