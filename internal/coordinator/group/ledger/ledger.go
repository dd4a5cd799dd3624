// Package ledger tracks which partitions of a share group have delivery state. That state is stored by other
// coordinators, so each change has three steps: the group commits its intent in the ledger, runs the ledger's Ops, and
// records which of them have succeeded. A coordinator that takes over repeats the Ops that remain.
//
// The package is pure; package group runs it.
package ledger

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// TopicID identifies a topic.
type TopicID = [16]byte

// NoOffset is the start offset that leaves the choice to share.auto.offset.reset.
const NoOffset int64 = -1

// Ledger is the value of a share group's Key record.
type Ledger struct {
	// Epoch is the state epoch of the Ops. It rises with every new intent, which fences delayed Ops of earlier ones.
	Epoch int32
	// DeletesGroup is set if the group is removed once its state is deleted.
	DeletesGroup bool
	Topics       map[TopicID]*Topic
}

// Topic is the entry of one topic. A partition is either initialized or initializing, and neither while Deleting is set.
type Topic struct {
	Name         string
	Initialized  []int32         // ascending
	Initializing map[int32]int64 // start offsets
	// EpochBounds has the first leader epoch after the reset of an initializing partition, if that is known. An unclean
	// election before the Op succeeds can give the start offset to another record.
	EpochBounds map[int32]int32
	Deleting    bool
}

// Op initializes or deletes the state of one partition. Repeating it in the same epoch has no effect.
type Op struct {
	Topic       TopicID
	Partition   int32
	StartOffset int64
	EpochBound  int32 // see Topic.EpochBounds; 0 if unknown
	Delete      bool
}

// FencedError is the result of an Op whose partition has a higher state epoch than the ledger.
type FencedError struct{ Epoch int32 }

func (e *FencedError) Error() string {
	return fmt.Sprintf("the share state has the higher epoch %d", e.Epoch)
}

// Clone returns a deep copy.
func (l *Ledger) Clone() *Ledger {
	c := &Ledger{Epoch: l.Epoch, DeletesGroup: l.DeletesGroup, Topics: map[TopicID]*Topic{}}
	for id, t := range l.Topics {
		c.Topics[id] = &Topic{t.Name, slices.Clone(t.Initialized), maps.Clone(t.Initializing), maps.Clone(t.EpochBounds), t.Deleting}
	}
	return c
}

// Bytes estimates the memory of the ledger. It does not grow when an Op completes.
func (l *Ledger) Bytes() (n int) {
	const topicBytes, partitionBytes = 256, 32
	for _, t := range l.Topics {
		n += topicBytes + len(t.Name) + partitionBytes*(len(t.Initialized)+len(t.Initializing))
	}
	return n
}

// Initialized returns the partitions that members may be assigned. The caller must not modify the lists.
func (l *Ledger) Initialized() membership.Set[TopicID] {
	set := membership.Set[TopicID]{}
	for id, t := range l.Topics {
		if len(t.Initialized) > 0 {
			set[id] = t.Initialized
		}
	}
	return set
}

// Pending reports whether any Ops remain.
func (l *Ledger) Pending() bool {
	for _, t := range l.Topics {
		if t.Deleting || len(t.Initializing) > 0 {
			return true
		}
	}
	return false
}

// entry returns a topic's entry, and creates it if necessary.
func (l *Ledger) entry(id TopicID, name string) *Topic {
	if l.Topics[id] == nil {
		l.Topics[id] = &Topic{Name: name, Initializing: map[int32]int64{}}
	}
	return l.Topics[id]
}

// Cover initializes the partitions of the named topics that have no state, and reports whether there are any. It skips
// topics that do not exist or are Deleting.
func (l *Ledger) Cover(cluster membership.Cluster, names iter.Seq[string]) (added bool) {
	for name := range names {
		if topic, exists := cluster.TopicByName(name); exists && l.cover(topic) {
			added = true
		}
	}
	return added
}

func (l *Ledger) cover(topic membership.Topic) (added bool) {
	start := NoOffset
	if l.Topics[topic.ID] != nil {
		start = 0 // with "latest", the group would skip the first records of a partition that was added to its topic
	}
	t := l.entry(topic.ID, topic.Name)
	for p := range topic.Partitions {
		_, initialized := slices.BinarySearch(t.Initialized, p)
		if _, initializing := t.Initializing[p]; !initialized && !initializing && !t.Deleting {
			t.Initializing[p], added = start, true
		}
	}
	return added
}

// Reset initializes partitions at new start offsets, with the Topic.EpochBounds that are known. The topic must not be Deleting.
func (l *Ledger) Reset(topic membership.Topic, offsets map[int32]int64, bounds map[int32]int32) {
	t := l.entry(topic.ID, topic.Name)
	maps.Copy(t.Initializing, offsets)
	for p := range offsets {
		switch {
		case bounds[p] == 0:
			delete(t.EpochBounds, p)
		case t.EpochBounds == nil:
			t.EpochBounds = map[int32]int32{p: bounds[p]}
		default:
			t.EpochBounds[p] = bounds[p]
		}
	}
	t.Initialized = slices.DeleteFunc(t.Initialized, func(p int32) bool { _, reset := offsets[p]; return reset })
}

// Delete deletes the state of a topic, and reports whether the ledger has the topic.
func (l *Ledger) Delete(id TopicID) bool {
	t := l.Topics[id]
	if t != nil {
		*t = Topic{Name: t.Name, Deleting: true}
	}
	return t != nil
}

// Prune removes the topics that no longer exist, and reports whether there were any. The coordinators of their state
// delete it without an Op.
func (l *Ledger) Prune(cluster membership.Cluster) bool {
	before := len(l.Topics)
	maps.DeleteFunc(l.Topics, func(id TopicID, _ *Topic) bool { _, exists := cluster.TopicByID(id); return !exists })
	return len(l.Topics) < before
}

// Ops returns the remaining operations in a fixed order.
func (l *Ledger) Ops(cluster membership.Cluster) (ops []Op) {
	for _, id := range l.sorted(func(*Topic) bool { return true }) {
		t := l.Topics[id]
		for _, p := range slices.Sorted(maps.Keys(t.Initializing)) {
			ops = append(ops, Op{Topic: id, Partition: p, StartOffset: t.Initializing[p], EpochBound: t.EpochBounds[p]})
		}
		if t.Deleting {
			topic, _ := cluster.TopicByID(id)
			for p := range topic.Partitions {
				ops = append(ops, Op{Topic: id, Partition: p, Delete: true})
			}
		}
	}
	return ops
}

// Complete records the results of the Ops of the ledger's epoch, and reports whether the ledger has changed.
func (l *Ledger) Complete(ops []Op, errs []error) (changed bool) {
	failed := map[TopicID]bool{}
	for i, op := range ops {
		failed[op.Topic] = failed[op.Topic] || errs[i] != nil
		if t := l.Topics[op.Topic]; t != nil && !op.Delete && errs[i] == nil {
			delete(t.Initializing, op.Partition)
			delete(t.EpochBounds, op.Partition)
			t.Initialized, changed = append(t.Initialized, op.Partition), true
		}
	}
	for id, t := range l.Topics {
		if slices.Sort(t.Initialized); t.Deleting && !failed[id] {
			delete(l.Topics, id)
			changed = true
		}
	}
	return changed
}

// sorted returns the topics that match, in a fixed order.
func (l *Ledger) sorted(match func(*Topic) bool) []TopicID {
	ids := slices.SortedFunc(maps.Keys(l.Topics), func(a, b TopicID) int { return bytes.Compare(a[:], b[:]) })
	return slices.DeleteFunc(ids, func(id TopicID) bool { return !match(l.Topics[id]) })
}
