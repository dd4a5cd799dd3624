package kafkadata

import (
	"github.com/chronik-stream/chronik/internal/coordinator/group"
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
