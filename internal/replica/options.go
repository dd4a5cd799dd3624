package replica

import (
	"math"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
)

// compactInternalFrom is the size at which the active segment of an internal topic is compacted. It is small
// enough that a starting broker loads all partitions of such a topic quickly, and large enough to be worth a
// compaction.
const compactInternalFrom = 1 << 20

// logOptions returns the options for the log of a topic's partition.
func (m *Manager) logOptions(name string, w *want) storage.LogOptions {
	t := w.topic
	o := storage.LogOptions{
		SegmentBytes: t.SegmentBytes, SegmentMillis: t.SegmentMillis, SegmentJitter: t.SegmentJitterMillis,
		SegmentIndexBytes: t.SegmentIndexBytes, IndexIntervalBytes: max(t.IndexIntervalBytes, 1),
		RetentionMillis: -1, RetentionBytes: -1,
		FileDeleteDelay: time.Duration(t.FileDeleteDelayMillis) * time.Millisecond,
		WriteCaching:    t.Caches(), FlushMessages: t.FlushMessages, FlushMillis: max(t.FlushMillis, 1),
		LogAppendTime: t.LogAppendTime(), Preallocate: t.Preallocate,
		Compacted: t.Compacted(), DeleteRetentionMillis: t.DeleteRetentionMillis, MinCleanableDirtyRatio: t.MinCleanableDirtyRatio,
		MinCompactionLagMillis: t.MinCompactionLagMillis, MaxCompactionLagMillis: t.MaxCompactionLagMillis,
	}
	o.Tiered = t.RemoteStorageEnable
	if o.Tiered { // the log applies only local retention; the leader applies total retention through the tier pointer
		millis, bytes := t.LocalRetention()
		o.RetentionMillis, o.RetentionBytes = retention(millis), retention(bytes)
	} else if t.Deleting() {
		o.RetentionMillis, o.RetentionBytes = retention(t.RetentionMillis), retention(t.RetentionBytes)
	}
	img := m.img.Load()
	o.TrustFuture = t.TrustsFuture(img.KafkaOrigin() != nil)
	topic := img.TopicByName(name)
	if topic != nil && (topic.Restore != nil || topic.Mirror.GetRetainUntilMs() > 0) {
		o.RetainUntil = img.PausedUntil(topic, m.opts.RestorePause())
		o.PurgeAfter = o.RetainUntil // the restored groups may not have read the tombstones yet
	}
	if topic != nil && topic.Mirror != nil && !topic.Mirroring() { // the last copied tombstones can have the source's delete horizons
		cutover := topic.Mirror.GetSinceMs()
		o.PurgeAfter = max(o.PurgeAfter, cutover+min(t.DeleteRetentionMillis, math.MaxInt64-cutover))
	}
	if topic != nil && int(w.state.Index) < len(topic.ImportEpochs) {
		o.ImportEpoch = topic.ImportEpochs[w.state.Index]
	}
	if w.state.ReadOnly() { // a mirror's log start offset follows its source's, so retention must delete nothing
		o.RetainUntil = math.MaxInt64
	}
	// A topic restore must leave disk space to the producers too. In a cluster restore, all topics are being filled.
	o.Copied = w.state.Access() == metadata.AccessReadOnly || topic != nil && topic.Restore.Active() && !topic.Restore.WholeCluster
	if img.IsInternalTopic(name) {
		o.Internal, o.CompactActiveFrom = true, compactInternalFrom
		o.HoldImported = name == metadata.TransactionStateTopic // compaction would remove records that name the partitions that may lack a marker
		if name == metadata.ShareGroupStateTopic {
			o.Deltas = compaction.ShareUpdates
		}
	}
	return o
}

// retention converts a retention setting to a log option. A setting of 0 becomes storage.RetainNothing, because
// an option of 0 means unset.
func retention(v int64) int64 {
	if v == 0 {
		return storage.RetainNothing
	}
	return v
}
