package export

import (
	"cmp"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// Chronik accepts the records of a group in any order, and repairs the group after it has loaded them. Kafka 4.4 validates each
// record against the earlier ones, and abandons the whole partition at the first conflict. A log can have such conflicts
// after a repair or a compaction has removed some of a group's records.

// A lower delete.retention.ms is no remedy, because it does not apply to tombstones that already have a delete horizon.
const compactOffsetsRemedy = "start Chronik, run 'chronik-server config set --topic " + metadata.OffsetsTopic + " max.compaction.lag.ms=1000', " +
	"let it compact the topic for a minute without open transactions, and unset the value; if the finding remains, stop the group's members, " +
	"run 'chronik-server group reset GROUP --to-current --export > FILE', 'group delete GROUP' and 'group reset GROUP --from-file FILE --execute' " +
	"(with --share for a share group), and compact the topic again"

// kafkaGroup is the state against which Kafka validates a group's next record.
type kafkaGroup struct {
	typ                group.Type
	simple             bool            // a classic group without a protocol type
	members            map[string]bool // false after the tombstone of the member's current assignment
	targets            map[string]bool // the members with a target assignment
	targetEpochDeleted bool
}

// kafkaReplay follows Kafka while it loads a partition of __consumer_offsets.
type kafkaReplay struct {
	groups    map[string]*kafkaGroup
	conflicts map[string]bool // the groups with a rejected record
}

func (k kafkaReplay) apply(r coordinator.Record) error {
	if r.Key == nil || r.Transaction != nil && r.Transaction.Marker != nil {
		return nil
	}
	key, err := group.ParseKey(r.Key)
	switch tombstone := r.Value == nil; {
	case err != nil:
		return err
	case key.Kind == group.KeyOffset && !tombstone && k.groups[key.Group] == nil: // even if the offset was aborted
		k.groups[key.Group] = &kafkaGroup{simple: true}
	case key.Kind == group.KeyGroup && tombstone: // whatever the group's type
		delete(k.groups, key.Group)
	case key.Kind == group.KeyGroup:
		classic, err := group.ParseMetadata(r.Value)
		k.groups[key.Group] = &kafkaGroup{simple: classic.ProtocolType == "" && len(classic.Members) == 0}
		return err
	case key.Kind == group.KeyModern && !k.applyModern(key, tombstone):
		k.conflicts[key.Group] = true
	}
	return nil
}

// applyModern reports whether Kafka accepts a record of a consumer, share or streams group.
func (k kafkaReplay) applyModern(key group.Key, tombstone bool) bool {
	g := k.groups[key.Group]
	switch {
	case g == nil && tombstone:
		return true
	case g == nil, g.simple && key.Type != group.Share:
		g = &kafkaGroup{typ: key.Type, members: map[string]bool{}, targets: map[string]bool{}}
		k.groups[key.Group] = g
	case g.typ != key.Type:
		return false
	}
	assigned, isMember := g.members[key.Name]
	switch key.Version {
	case consumer.KeyCurrent, consumer.KeyShareCurrent, streams.KeyCurrent:
		if isMember || !tombstone {
			g.members[key.Name] = !tombstone
		}
	case consumer.KeyTarget, consumer.KeyShareTarget, streams.KeyTarget:
		g.targets[key.Name] = true
		if tombstone {
			delete(g.targets, key.Name)
		}
	case consumer.KeyProfile, consumer.KeyShareProfile, streams.KeyProfile:
		if tombstone {
			delete(g.members, key.Name)
			return !isMember || !assigned && !g.targets[key.Name]
		}
		g.members[key.Name] = assigned || !isMember
	case consumer.KeyTargetEpoch, consumer.KeyShareTargetEpoch, streams.KeyTargetEpoch:
		g.targetEpochDeleted = tombstone
		return !tombstone || len(g.targets) == 0
	case consumer.KeyGroup, consumer.KeyShareGroup, streams.KeyGroup:
		if tombstone {
			delete(k.groups, key.Group)
			return len(g.members)+len(g.targets) == 0 && g.targetEpochDeleted
		}
	}
	return true
}

// replayGroups loads a local replica into own, and as Kafka does. The conflicts include those of the compacted log, because the
// export seals the active segment, and Kafka can compact it before it loads the groups.
func (n *Node) replayGroups(p kraft.Partition, own *group.Machine) (kafkaReplay, error) {
	whole := kafkaReplay{groups: map[string]*kafkaGroup{}, conflicts: map[string]bool{}}
	remaining := map[string]int{} // the number of records, by key
	_, err := n.walk(metadata.OffsetsTopic, p, func(r coordinator.Record) error {
		remaining[string(r.Key)]++
		return cmp.Or(whole.apply(r), own.Apply(r))
	})
	if err != nil {
		return whole, err
	}
	compacted := kafkaReplay{groups: map[string]*kafkaGroup{}, conflicts: whole.conflicts}
	_, err = n.walk(metadata.OffsetsTopic, p, func(r coordinator.Record) error {
		remaining[string(r.Key)]--
		if remaining[string(r.Key)] > 0 {
			return nil
		}
		return compacted.apply(r)
	})
	return whole, err
}

// checkGroupReplay blocks on the groups that Kafka would not load as Chronik does. It also reads the followers, because each
// replica compacts its own log.
func (n *Node) checkGroupReplay(r *report, image *kraft.Image) {
	if n.Metadata == nil { // an earlier run has checked them
		return
	}
	partitions := image.Topics[image.TopicIDs[metadata.OffsetsTopic]].Partitions
	for _, index := range slices.Sorted(maps.Keys(partitions)) {
		own := group.New(group.Options{})
		kafka, err := n.replayGroups(partitions[index], own)
		if err != nil {
			r.block(metadata.OffsetsTopic, "Kafka could not load it: "+err.Error(), repairRemedy)
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(kafka.conflicts)) {
			r.block("group "+id, "its records conflict with obsolete ones of that name, so Kafka would load no group in "+
				"that partition of "+metadata.OffsetsTopic, compactOffsetsRemedy)
		}
		for _, g := range own.Inspect(coordinator.Now{}) {
			if len(g.Offsets) > 0 && kafka.groups[g.ID] == nil {
				r.block("group "+g.ID, "its records end with the tombstone of an earlier group, so Kafka would not return its offsets", compactOffsetsRemedy)
			}
		}
	}
}
