package metadata

import (
	"math"
	"slices"
	"time"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Restore is the origin of a topic that comes from a backup. It remains after the restore has finished.
type Restore struct {
	Point BackupPoint
	// Source is the id of the topic in the point.
	Source ID
	// WholeCluster is set if the topic was restored with its cluster. It then keeps its id and its producers, and the
	// coordinators end its open transactions.
	WholeCluster bool
	// Finished is when the last partition was opened, or 0 while any is Partition.Restoring.
	Finished int64
}

// Active reports whether partitions are still being restored. r may be nil.
func (r *Restore) Active() bool { return r != nil && r.Finished == 0 }

// PausedUntil returns the time before which neither records nor committed offsets of a topic expire, given the length
// of the pause. It is 0 unless the topic was restored, here or in the source of its mirror. In a cluster restore, the pause lasts from the opening of the
// groups, because their members cannot read the topic earlier.
func (i *Image) PausedUntil(t *Topic, pause time.Duration) int64 {
	until := t.Restore.pausedUntil(pause)
	if t.Restore != nil && t.Restore.WholeCluster {
		until = max(until, i.GroupsRestore().pausedUntil(pause))
	}
	if inherited := t.Mirror.GetRetainUntilMs(); inherited > 0 { // the local setting can end that pause too
		until = max(until, min(inherited, t.Mirror.GetSinceMs()+pause.Milliseconds()))
	}
	return until
}

// GroupsRestore returns the Restore of OffsetsTopic, or nil. That topic opens after the users' topics.
func (i *Image) GroupsRestore() *Restore {
	if t := i.TopicByName(OffsetsTopic); t != nil {
		return t.Restore
	}
	return nil
}

func (r *Restore) pausedUntil(pause time.Duration) int64 {
	switch {
	case r == nil:
		return 0
	case r.Active():
		return math.MaxInt64
	}
	return r.Finished + pause.Milliseconds()
}

// ProducerBarrier ends the batches of a log that were written to another topic, possibly in another cluster. Their
// producer ids may belong to other producers here, so the log keeps no producer state for them.
type ProducerBarrier struct {
	Offset int64
	// LeaderEpoch is above the epochs of those batches. It locates the barrier in a log that was truncated below Offset.
	LeaderEpoch int32
}

// Message returns the barrier in the form of records, or nil if it is zero.
func (b ProducerBarrier) Message() *metadatav1.ProducerBarrier {
	if b == (ProducerBarrier{}) {
		return nil
	}
	return &metadatav1.ProducerBarrier{Offset: b.Offset, LeaderEpoch: b.LeaderEpoch}
}

// LacksBarrier reports whether a partition is being copied, and has another barrier than its source.
func (p *Partition) LacksBarrier(b *clusterv1.MirrorBarrier) bool {
	copying := p.Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING
	return copying && p.Barrier != ProducerBarrier{Offset: b.GetOffset(), LeaderEpoch: b.GetLeaderEpoch()}
}

func barrierOf(m *metadatav1.ProducerBarrier) ProducerBarrier {
	return ProducerBarrier{Offset: m.GetOffset(), LeaderEpoch: m.GetLeaderEpoch()}
}

// Restoring reports whether a topic exists and has partitions that are being restored.
func (i *Image) Restoring(topic ID) bool {
	t := i.TopicByID(topic)
	return t != nil && t.Restore.Active()
}

// RestoringCluster reports whether a restore of the whole cluster is unfinished. It visits all topics.
func (i *Image) RestoringCluster() bool {
	for t := range i.Topics() {
		if t.Restore.Active() && t.Restore.WholeCluster {
			return true
		}
	}
	return false
}

// RestoreSources returns the points that unfinished restores read. It visits all topics.
func (i *Image) RestoreSources() (points []BackupPoint) {
	for t := range i.Topics() {
		if t.Restore.Active() && !slices.Contains(points, t.Restore.Point) {
			points = append(points, t.Restore.Point)
		}
	}
	return points
}

// RestoreRecord returns the record that sets the Restore of a topic.
func RestoreRecord(topic ID, r Restore) *Record {
	return &Record{Kind: &metadatav1.Record_Restore{Restore: &metadatav1.Restore{
		TopicId: topic[:], Point: r.Point.Message(), SourceId: r.Source[:], WholeCluster: r.WholeCluster, FinishedMs: r.Finished,
	}}}
}

func checkRestore(r *metadatav1.Restore) error {
	if err := checkText("cluster id of a restore point", r.GetPoint().GetCluster()); err != nil {
		return err
	}
	if err := checkID("source topic id", r.GetSourceId()); err != nil {
		return err
	}
	return checkID("topic id", r.GetTopicId())
}

func (d *Draft) setRestore(r *metadatav1.Restore) {
	t := d.img.TopicByID(toID(r.GetTopicId()))
	if t == nil {
		return
	}
	s, t := d.ownTopic(t)
	t.Restore = &Restore{
		Point: BackupPointOf(r.GetPoint()), Source: toID(r.GetSourceId()), WholeCluster: r.GetWholeCluster(), Finished: r.GetFinishedMs(),
	}
	d.rehash(s, t)
	d.delta.touchTopic(t.ID, t.Name).Configs = true
}

func (c *hashInput) restore(field byte, r *Restore) {
	if r == nil {
		return
	}
	c.id(field, r.Source)
	c.bytes([]byte(r.Point.Cluster))
	for _, n := range [...]int64{r.Point.ID, r.Point.Time, int64(r.Point.Nonce), r.Finished} {
		c.raw(n)
	}
	c.flag(1, r.Point.Partial)
	c.flag(2, r.WholeCluster)
}
