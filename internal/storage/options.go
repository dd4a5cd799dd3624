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

// LogID identifies a log by its partition and its topic id. The id distinguishes a topic from an earlier one
// with the same name.
type LogID struct {
	Topic     string
	Partition int32
	TopicID   [16]byte
}

// String returns topic-partition, which is also the name of the log's directory.
func (id LogID) String() string { return fmt.Sprintf("%s-%d", id.Topic, id.Partition) }

// compare orders logs by topic name, and then by partition number.
func (id LogID) compare(other LogID) int {
	return cmp.Or(cmp.Compare(id.Topic, other.Topic), cmp.Compare(id.Partition, other.Partition))
}

// Known reports whether the topic id is known. It is unknown if recovery found it in neither partition.metadata
// nor the recovery points. Such a log is offline. It could belong to any topic of that name, so it must not be
// mistaken for the log of a deleted topic.
func (id LogID) Known() bool { return id.TopicID != [16]byte{} }

// RetainNothing stands for retention.ms=0 and retention.bytes=0 in LogOptions, where 0 selects the default.
const RetainNothing = math.MinInt64

// LogOptions are the settings of a log. Most correspond to a Kafka topic setting. Where a field's comment gives
// a default, a zero value selects it.
type LogOptions struct {
	SegmentBytes       int32 // segment.bytes; default 1 GiB
	SegmentMillis      int64 // segment.ms, by the wall clock or by the batch timestamps; default 7 days
	SegmentJitter      int64 // segment.jitter.ms: a random part of it is subtracted from SegmentMillis
	SegmentIndexBytes  int32 // segment.index.bytes; default 10 MiB
	IndexIntervalBytes int32 // index.interval.bytes; default 4096

	RetentionMillis int64         // retention.ms; -1 or 0 for no limit (not Kafka's default); see RetainNothing
	RetentionBytes  int64         // retention.bytes; -1 or 0 for no limit; see RetainNothing
	FileDeleteDelay time.Duration // file.delete.delay.ms; 0 deletes files as soon as possible

	// TrustFuture makes a timestamp far in the future delay retention and compaction, as in Kafka. Otherwise such a
	// segment's age counts from its last write.
	TrustFuture bool
	// RetainUntil is the time, in Unix milliseconds, before which retention ignores RetentionMillis and
	// RetentionBytes. It does not delay the local retention of a tiered log; package tier applies it to the
	// remote records instead.
	RetainUntil int64
	// PurgeAfter is the time, in Unix milliseconds, before which compaction keeps tombstones and transaction
	// markers whose delete horizons have passed.
	PurgeAfter int64

	// Tiered makes retention request the eviction of uploaded segments instead of deleting records; see
	// eviction.go. RetentionMillis and RetentionBytes then hold local.retention.ms and local.retention.bytes.
	Tiered bool
	// Copied marks a log that is being copied from another cluster or a backup. See Directory.LimitCopies and Log.settledEnd.
	Copied bool

	// WriteCaching defers the flush of an append by up to 100 ms, or until 256 KiB (4 MiB on a follower) have
	// been appended. FlushMessages, FlushMillis or a transaction marker can trigger the flush sooner. Without
	// WriteCaching, every append requests a flush immediately. The settings are write.caching, flush.messages
	// and flush.ms; the last two have no limit by default.
	WriteCaching  bool
	FlushMessages int64
	FlushMillis   int64

	Compacted              bool    // cleanup.policy has compact
	DeleteRetentionMillis  int64   // delete.retention.ms; with 0, the second pass over a tombstone may remove it
	MinCompactionLagMillis int64   // min.compaction.lag.ms
	MaxCompactionLagMillis int64   // max.compaction.lag.ms; default no limit
	MinCleanableDirtyRatio float64 // min.cleanable.dirty.ratio
	// CompactActiveFrom is the size in bytes from which the cleaner may roll the active segment early, to
	// compact it; see sealForCleaning. 0 disables early rolls, so that readers see every record until the
	// segment rolls normally.
	CompactActiveFrom int64
	Deltas            compaction.Deltas
	// HoldImported delays the compaction of the records below Log.KafkaEnd for an hour after each startup.
	HoldImported bool
	// ImportEpoch is the partition's first leader epoch after an import from Kafka, or 0.
	ImportEpoch int32

	// Internal marks an internal topic. It may use a part of the reserve on a full disk, and a batch larger
	// than segment.bytes gets its own segment instead of being rejected.
	Internal bool

	LogAppendTime bool // message.timestamp.type=LogAppendTime
	Preallocate   bool // preallocate: reserve up to preallocateStep bytes at a time, even while the segment is small
}

// DirectoryOptions are the options of a Directory.
type DirectoryOptions struct {
	FS   vfs.FS
	Path string   // the data directory; it must exist
	ID   [16]byte // from its meta.properties

	// Set has the budgets and metrics that the directories of a node share. The caller adds the directory to it. If
	// Set is nil, the directory is the only one of a new set, which uses Registerer.
	Set *Directories
	// Failure returns why the disk can no longer be used, or nil. It must not block, and may be nil.
	Failure func() error
	// Blocked reports whether writes to the disk are waiting. It may be nil.
	Blocked func() bool
	// MetadataOnly means that the directory gets no new logs.
	MetadataOnly bool

	Clock      clock.Clock           // nil for the wall clock
	Logger     *slog.Logger          // nil to discard log output
	Registerer prometheus.Registerer // nil to leave the metrics unregistered

	// OnFlush is called by each flush round that has raised flushed offsets, with the logs concerned. Calls do
	// not overlap, and the slice is valid only during the call. OnFlush must not call Flush, TruncateTo or
	// Close, which may wait for the round.
	OnFlush func(moved []*Log)
	// OnRound is called by each round that has flushed a log. quick means that the round needed only one short sync.
	OnRound func(quick bool)
	// OnFail is called once for each log that a disk failure has fenced. It runs on any goroutine, which may
	// hold the log's maint lock, so it must not truncate, trim, delete or close the log. It is not called for
	// logs that Recover could not recover: their Err is set.
	OnFail func(l *Log, err error)

	// OnCorruption is called when a new corrupt range is found in an open log, and when Reopen leaves a log
	// that needs a repair. For the logs that Recover leaves offline, check Log.NeedsRepair instead.
	// OnCorruption must not block. If it is nil, repairs are not expected, and a read of corrupt data returns a
	// CorruptionError that is not an ErrStorage.
	OnCorruption func()

	// Needed reports whether the files of a log that was set aside are still needed after StrayDelay. If so,
	// they are kept longer. spaceShort means that the disk is nearly full. If Needed is nil, they are never needed.
	Needed func(s StrayLog, spaceShort bool) bool

	// Clean is set if the last shutdown was clean and no later start has changed the directory
	// (datadir.LoadCleanShutdown). Recover then skips the scan of each log whose segment files match its
	// recovery point.
	Clean bool
	// Reserve is the space that is kept for a full disk. It may be nil.
	Reserve *datadir.Reserve
	// BootID identifies this boot of the machine (datadir.BootID), or is empty if unknown. If it is unchanged
	// since the previous process, the page cache may hold data that a failed flush never wrote to the disk.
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
	FlushThreads       int           // logs that a flush round or a checkpoint syncs at the same time; default 8
	VolumeSyncLogs     int           // a round with at least this many logs may sync the whole file system; default 16
	MaxOpenFiles       int           // idle segment files kept open; default is the lower of 16384 and 1/8 of the open file limit
	RetentionInterval  time.Duration // time between retention checks; default 5 min
	CheckpointInterval time.Duration // minimum time between passes of the checkpointer; default 1 s
	WatermarkInterval  time.Duration // delay from a change of a high watermark to its checkpoint; default 5 s
	ProducerExpiration time.Duration // producer ids silent for longer are forgotten; default 24 h
	StrayDelay         time.Duration // minimum time for which a stray log's files are kept; default 10 min
}
