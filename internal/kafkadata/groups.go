package kafkadata

import (
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// StoredGroup has the offsets of a group, and what decides when they expire.
type StoredGroup struct {
	Offsets map[group.TopicPartition]group.Committed
	Classic *group.Metadata
	Modern  map[int16]bool // the types of its live records that belong to no member
}

// StoredGroups is the state of a partition of __consumer_offsets, by group ID.
type StoredGroups map[string]*StoredGroup

// Apply follows the next record of the partition.
func (all StoredGroups) Apply(r record.Record) error {
	key, err := group.ParseKey(r.Key)
	switch {
	case r.Key == nil, key.Kind == group.KeyOther && err == nil: // the coordinator skips these too
		return nil
	case err != nil:
		return err
	}
	g := all[key.Group]
	if g == nil {
		g = &StoredGroup{Offsets: map[group.TopicPartition]group.Committed{}, Modern: map[int16]bool{}}
		all[key.Group] = g
	}
	switch at := (group.TopicPartition{Topic: key.Topic, Partition: key.Partition}); {
	case key.Kind == group.KeyOffset && r.Value == nil:
		delete(g.Offsets, at)
	case key.Kind == group.KeyOffset:
		g.Offsets[at], err = group.ParseOffset(r.Value)
		return err
	case key.Kind == group.KeyGroup && r.Value == nil:
		g.Classic = nil
	case key.Kind == group.KeyGroup:
		md, err := group.ParseMetadata(r.Value)
		g.Classic = &md
		return err
	case key.Name == "" && r.Value == nil:
		delete(g.Modern, key.Version)
	case key.Name == "":
		g.Modern[key.Version] = true
	}
	return nil
}

// idleSince returns the time from which both brokers count the retention of a group's oldest offset, or a later one. found
// is false unless the group is classic or simple, and has offsets but no members.
func (g *StoredGroup) idleSince() (millis int64, found bool) {
	if len(g.Modern) > 0 || g.Classic != nil && len(g.Classic.Members) > 0 {
		return 0, false
	}
	for _, c := range g.Offsets {
		if c.ExpireMillis < 0 && (!found || c.CommitMillis < millis) {
			millis, found = c.CommitMillis, true
		}
	}
	if g.Classic != nil {
		millis = max(millis, g.Classic.StateMillis)
	}
	return millis, found
}

// CheckGroups reports the groups whose offsets Kafka has kept although Chronik would delete or ignore them. It is not a part
// of a start, which would have to read all of __consumer_offsets during the outage.
func (p *Plan) CheckGroups(retention, interval time.Duration) {
	if p.options.Depth < Thorough {
		return
	}
	cutoff := p.Metadata.Millis - retention.Milliseconds() - interval.Milliseconds() - time.Hour.Milliseconds()
	var overdue, misplaced []string
	partitions := int32(len(p.image().Topics[p.image().TopicIDs[metadata.OffsetsTopic]].Partitions))
	for _, l := range p.logs {
		if l.ID.Topic != metadata.OffsetsTopic {
			continue
		}
		groups := StoredGroups{}
		unreadable := func(s *segmentPlan) bool { return WalkSegment(p.fs, l.path(s, logSuffix), s.size, groups.Apply) != nil }
		if slices.ContainsFunc(l.segments, unreadable) { // a running Kafka may have compacted it
			p.Findings.note(Kept, l.ID.String(), "its groups could not be read, so their offsets were not checked")
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(groups)) {
			if len(groups[id].Offsets) > 0 && partitions > 0 && coordinator.PartitionFor(id, partitions) != l.ID.Partition {
				misplaced = append(misplaced, id)
			} else if since, found := groups[id].idleSince(); found && since < cutoff {
				overdue = append(overdue, id)
			}
		}
	}
	if len(overdue) > 0 {
		p.Findings.note(Changed, "offsets.retention.minutes", "Kafka has kept offsets that this configuration deletes immediately, of the groups %s; "+
			"if Kafka gets a higher value from --override or from a variable, add it", examples(overdue))
	}
	// Kafka reads the number of partitions only at startup. Before 4.0, it also finds a group in any partition that it leads.
	if len(misplaced) > 0 {
		slices.Sort(misplaced)
		p.Findings.note(Dropped, "committed offsets", "those that the groups %s committed under an earlier partition count of %s, although "+
			"Kafka may still serve them; after you stop the consumers, save the offsets of all groups with kafka-consumer-groups, and restore "+
			"them after the import", examples(slices.Compact(misplaced)), metadata.OffsetsTopic)
	}
}
