package metadata

import (
	"slices"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// RegistryVersion is the feature for the schema registry. Level 1 adds SchemaRegistryTopic, Broker.Registry, and the
// topic settings for schema validation.
const RegistryVersion = "chronik.registry.version"

// LevelUnparsedSchemas is the level of RegistryVersion that adds imported schemas that are kept as text, and the other
// records and fields that release 0.4.0 cannot read.
const LevelUnparsedSchemas int32 = 2

// HasRegistry reports whether the cluster has reached level 1 of RegistryVersion.
func (i *Image) HasRegistry() bool { return i.FeatureLevel(RegistryVersion) >= 1 }

// ServesRegistry reports whether a registered node has a listener for the schema registry. The node may be down.
func (i *Image) ServesRegistry() bool {
	return slices.ContainsFunc(i.Brokers(), func(b *Broker) bool { return b.Registry })
}

// The registry's log may lose the counter of schema IDs, in an unclean election, a cluster restore, a quorum recovery or a
// repair, while clients and records still have the IDs. These events therefore move the partition's leader epoch to a later
// range, and each range has separate IDs. Imports and mirrors use IDs beyond the range of the current epoch. The metadata
// reserves their range first (ReserveSchemaIDs), and each such event moves the epoch beyond that range too.
const (
	// RegistryEpochRange is the number of leader epochs in a range.
	RegistryEpochRange = 100_000
	// SchemaIDRange is the number of schema IDs in a range.
	SchemaIDRange = 1_000_000
	// MaxSchemaIDFloor is the start of the last range.
	MaxSchemaIDFloor  = lastRegistryRange * SchemaIDRange
	lastRegistryRange = 2000
)

// SchemaIDFloor returns the ID above which a leader of SchemaRegistryTopic assigns schema IDs.
func SchemaIDFloor(leaderEpoch int32) int32 {
	return min(leaderEpoch/RegistryEpochRange, lastRegistryRange) * SchemaIDRange
}

// NextRegistryEpoch returns the first leader epoch with a higher SchemaIDFloor, if there is one.
func NextRegistryEpoch(leaderEpoch int32) int32 {
	return max(leaderEpoch, min(leaderEpoch/RegistryEpochRange+1, lastRegistryRange)*RegistryEpochRange)
}

// RegistryEpochAfterLoss returns the first leader epoch whose IDs are above those of an epoch, and above all reserved ones.
func (i *Image) RegistryEpochAfterLoss(leaderEpoch int32) int32 {
	return max(NextRegistryEpoch(leaderEpoch), i.FirstRegistryEpoch())
}

// ReserveSchemaIDs returns the record that makes each later loss skip the range of an ID. It returns nil if a loss already
// does, or if no range follows. The record describes a deleted topic that has used that range. Release 0.4.0 cannot read that, so
// until the cluster upgrade the partition itself moves to the range. A controller of that release cannot reserve IDs at all.
func (i *Image) ReserveSchemaIDs(id int32) *Record {
	t, epoch := i.TopicByName(SchemaRegistryTopic), id/SchemaIDRange*RegistryEpochRange
	if t == nil || id >= MaxSchemaIDFloor || epoch < i.RegistryEpochAfterLoss(t.Partitions[0].LeaderEpoch) {
		return nil
	}
	switch {
	case i.RemembersRegistry():
		return (&RetiredTopic{ID: lostRegistryID, Name: SchemaRegistryTopic, Partitions: 1, LeaderEpoch: epoch}).Record()
	case i.HasEarlierRegistry():
		return nil
	}
	return registryEpochRecord(t, epoch)
}

// HasEarlierRegistry reports whether a registered node runs release 0.4.0 or an earlier one.
func (i *Image) HasEarlierRegistry() bool {
	return slices.ContainsFunc(i.Brokers(), func(b *Broker) bool { return !b.Supports(RegistryVersion, LevelUnparsedSchemas) })
}

// SkipSchemaIDs returns the record that moves SchemaRegistryTopic to its next range of leader epochs. If the topic does not
// exist, lost metadata may have had it, so the result is that of RetireRegistry.
func (i *Image) SkipSchemaIDs() *Record {
	t := i.TopicByName(SchemaRegistryTopic)
	if t == nil || !i.HasRegistry() {
		return i.RetireRegistry()
	}
	return registryEpochRecord(t, i.RegistryEpochAfterLoss(t.Partitions[0].LeaderEpoch))
}

func registryEpochRecord(t *Topic, leaderEpoch int32) *Record {
	return &Record{Kind: &metadatav1.Record_PartitionChange{PartitionChange: &metadatav1.PartitionChange{
		TopicId: t.ID[:], LeaderEpoch: &leaderEpoch, PartitionEpoch: new(t.Partitions[0].PartitionEpoch + 1),
	}}}
}

// RemembersRegistry reports whether the image keeps the leader epoch of a SchemaRegistryTopic that no longer exists.
func (i *Image) RemembersRegistry() bool { return i.FeatureLevel(MirrorVersion) >= LevelStandby }

// lostRegistryID replaces the unknown ID of a lost SchemaRegistryTopic.
var lostRegistryID = ID([]byte("lost-schema-ids."))

// RetireRegistry returns the record of a lost SchemaRegistryTopic: the current topic, or else the topic that would be created
// next. It returns nil unless RemembersRegistry.
func (i *Image) RetireRegistry() *Record {
	if !i.RemembersRegistry() {
		return nil
	}
	lost := RetiredTopic{ID: lostRegistryID, Name: SchemaRegistryTopic, Partitions: 1, LeaderEpoch: i.RegistryEpoch()}
	return lost.Record()
}

// FirstRegistryEpoch returns the leader epoch with which SchemaRegistryTopic is created. Clients still use the IDs of an earlier
// topic, which was deleted, or was in the metadata that a cluster restore or a quorum recovery has lost.
func (i *Image) FirstRegistryEpoch() int32 {
	var epoch int32
	if i.restoreOrigin != nil || i.generation > 1 { // below LevelStandby, these events leave no other trace
		epoch = NextRegistryEpoch(0)
	}
	for _, r := range i.retired {
		if r.Name == SchemaRegistryTopic {
			epoch = max(epoch, NextRegistryEpoch(r.LeaderEpoch))
		}
	}
	return epoch
}

// RegistryEpoch returns the leader epoch of SchemaRegistryTopic, or FirstRegistryEpoch if the topic does not exist.
func (i *Image) RegistryEpoch() int32 {
	if t := i.TopicByName(SchemaRegistryTopic); t != nil {
		return t.Partitions[0].LeaderEpoch
	}
	return i.FirstRegistryEpoch()
}
