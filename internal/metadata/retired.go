package metadata

import (
	"slices"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// MaxRetired is the number of deleted topics that an image remembers.
const MaxRetired = 10_000

// RetiredTopic describes a deleted topic. A mirrored topic has the ID of its source, so the ID can return. Logs,
// objects, backups and offsets of the deleted topic may still exist then, and a node may learn of the deletion and
// the return in one step. The new topic therefore continues the counters of the deleted topic.
type RetiredTopic struct {
	ID         ID
	Name       string
	Partitions int32
	// The highest values of all partitions.
	LeaderEpoch, PartitionEpoch int32
	TierVersion                 int64
}

// Retired returns the last deleted topic with an ID, or nil. Deletions are recorded from LevelStandby on.
func (i *Image) Retired(id ID) *RetiredTopic {
	for _, r := range slices.Backward(i.retired) {
		if r.ID == id {
			return r
		}
	}
	return nil
}

// Record returns the record that restores r from a snapshot.
func (r *RetiredTopic) Record() *Record {
	return &Record{Kind: &metadatav1.Record_RetiredTopic{RetiredTopic: &metadatav1.RetiredTopic{
		Id: r.ID[:], Name: r.Name, Partitions: r.Partitions,
		LeaderEpoch: r.LeaderEpoch, PartitionEpoch: r.PartitionEpoch, TierVersion: r.TierVersion,
	}}}
}

func retiredOf(r *metadatav1.RetiredTopic) *RetiredTopic {
	return &RetiredTopic{
		ID: toID(r.GetId()), Name: r.GetName(), Partitions: r.GetPartitions(),
		LeaderEpoch: r.GetLeaderEpoch(), PartitionEpoch: r.GetPartitionEpoch(), TierVersion: r.GetTierVersion(),
	}
}

// retireTopic removes a topic, and remembers it.
func (d *Draft) retireTopic(id ID) {
	t := d.img.TopicByID(id)
	if t != nil && d.img.FeatureLevel(MirrorVersion) >= LevelStandby {
		r := &RetiredTopic{ID: id, Name: t.Name, Partitions: int32(len(t.Partitions))}
		for _, p := range t.Partitions {
			r.LeaderEpoch = max(r.LeaderEpoch, p.LeaderEpoch)
			r.PartitionEpoch = max(r.PartitionEpoch, p.PartitionEpoch)
			r.TierVersion = max(r.TierVersion, p.Tier().Version)
		}
		d.addRetired(r)
	}
	d.removeTopic(id)
}

func (d *Draft) addRetired(r *RetiredTopic) {
	if !d.cloned.retired {
		d.img.retired, d.cloned.retired = slices.Clone(d.img.retired), true
	}
	d.img.retired = append(d.img.retired, r)
	d.img.retiredDigest += r.hash()
	if len(d.img.retired) > MaxRetired {
		// The registry's topics are forgotten last, because FirstRegistryEpoch depends on them.
		oldest := max(slices.IndexFunc(d.img.retired, func(r *RetiredTopic) bool { return r.Name != SchemaRegistryTopic }), 0)
		d.img.retiredDigest -= d.img.retired[oldest].hash()
		copy(d.img.retired[1:], d.img.retired[:oldest])
		d.img.retired = d.img.retired[1:]
	}
}

func (r *RetiredTopic) hash() uint64 {
	c := make(hashInput, 0, 128)
	c.kind("retired")
	c.id(1, r.ID)
	c.str(2, r.Name)
	c.num(3, int64(r.Partitions))
	c.num(4, int64(r.LeaderEpoch))
	c.num(5, int64(r.PartitionEpoch))
	c.num(6, r.TierVersion)
	return c.sum()
}

// retiredRecords yields the deleted topics, the oldest first.
func (i *Image) retiredRecords(yield func(*Record) bool) bool {
	for _, r := range i.retired {
		if !yield(r.Record()) {
			return false
		}
	}
	return true
}
