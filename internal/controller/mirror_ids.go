package controller

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A mirrored topic has its source's ID, because some clients never accept another ID for a topic that they know. So,
// unlike any other ID, it can return after a deletion. To a node that has missed the deletion, the new topic then
// looks like the old one in a failback to offset 0, which discards the old records and rewinds the groups.

// CanKeepTopicID reports whether a new copy of a source topic gets the source's ID.
func CanKeepTopicID(img *metadata.Image, id metadata.ID, name string, partitions int) bool {
	if img.FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby || metadata.ReservedID(id) || img.TopicByID(id) != nil {
		return false
	}
	retired := img.Retired(id) // the topic with an ID never changes its name or loses partitions
	return retired == nil || retired.Name == name && int(retired.Partitions) <= partitions
}

// continueRetired starts the partitions of a new topic that has the ID of a deleted one. Their tier versions continue
// above the old versions, so that later manifests sort after the old manifests.
func (d *decision) continueRetired(retired *metadata.RetiredTopic, from *clusterv1.MirrorSourceTopic) {
	for _, p := range slices.Clone(d.img.TopicByID(retired.ID).Partitions) {
		state := &clusterv1.MirrorPartition{
			Phase: clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING, Point: &clusterv1.MirrorPoint{LeaderEpoch: -1},
			Unconfirmed: p.ISR, // the other replicas discard what they find when they open it
		}
		d.emitAndApply(d.phaseRecords(retired.ID, p, state, from.GetLeaderEpochs()[p.Index]+metadata.MirrorHeadroom)...)
		if retired.TierVersion > 0 {
			d.emitAndApply(metadata.TierRecord(retired.ID, p.Index, metadata.TierPointer{Version: retired.TierVersion + 1}))
		}
	}
}
