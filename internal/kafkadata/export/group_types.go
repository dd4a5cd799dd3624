package export

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const compactOffsetsRemedy = "start Chronik, run 'chronik-server config set --topic " + metadata.OffsetsTopic + " max.compaction.lag.ms=1000', " +
	"let it compact the topic for a minute without open transactions, and unset the value"

// groupTypes follows the groups that Kafka creates while it loads a partition of __consumer_offsets. An offset creates a
// classic group, even if it was aborted, and only the group's own tombstone removes that group.
type groupTypes struct {
	isShare   map[string]bool // by existing group
	conflicts map[string]bool // the share groups that follow a group of another type
}

func (t groupTypes) apply(r coordinator.Record) error {
	if r.Key == nil || r.Transaction != nil && r.Transaction.Marker != nil {
		return nil
	}
	key, err := group.ParseKey(r.Key)
	if err != nil || key.Kind == group.KeyOther {
		return err
	}
	wasShare, exists := t.isShare[key.Group]
	switch {
	case r.Value == nil && key.Kind != group.KeyOffset && key.Name == "":
		delete(t.isShare, key.Group)
	case r.Value == nil:
	case !exists:
		t.isShare[key.Group] = key.Type == group.Share
	case key.Type == group.Share && !wasShare:
		t.conflicts[key.Group] = true
	}
	return nil
}

// checkGroupTypes blocks on the share groups that releases up to 0.4.0 have created without a classic group's tombstone. It
// also reads the followers, because each replica compacts its own log.
func (n *Node) checkGroupTypes(r *report, image *kraft.Image) {
	if n.Metadata == nil { // an earlier run has checked them
		return
	}
	conflicts := map[string]bool{}
	for _, p := range image.Topics[image.TopicIDs[metadata.OffsetsTopic]].Partitions {
		types := groupTypes{isShare: map[string]bool{}, conflicts: conflicts}
		_, _ = n.walk(metadata.OffsetsTopic, p, types.apply) // checkOffsets and Verify report an unreadable log
	}
	for _, id := range slices.Sorted(maps.Keys(conflicts)) {
		r.block("share group "+id, "it follows the deleted offsets of a consumer group with that name, so Kafka would load no group in "+
			"that partition of "+metadata.OffsetsTopic, compactOffsetsRemedy)
	}
}
