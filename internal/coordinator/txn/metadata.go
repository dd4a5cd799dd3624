package txn

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// State is the state of a transactional id, with Kafka's numbers.
type State int8

// The states. Dead and PrepareEpochFence are never stored, but clients may name them in filters.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	Dead
	PrepareEpochFence
)

var stateNames = [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

// String returns Kafka's name of the state.
func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return fmt.Sprintf("State(%d)", s)
	}
	return stateNames[s]
}

// ParseState returns the state with Kafka's name.
func ParseState(name string) (State, bool) {
	i := slices.Index(stateNames[:], name)
	return State(i), i >= 0
}

func (s State) preparing() bool { return s == PrepareCommit || s == PrepareAbort }
func (s State) open() bool      { return s == Ongoing || s.preparing() }

// endedWith reports whether the last transaction was decided with this outcome.
func (s State) endedWith(commit bool) bool {
	if commit {
		return s == PrepareCommit || s == CompleteCommit
	}
	return s == PrepareAbort || s == CompleteAbort
}

// Producer is a producer id with an epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// NoProducerID stands for a missing producer id.
const NoProducerID = -1

// NoProducer stands for a missing producer.
var NoProducer = Producer{NoProducerID, -1}

// lastEpoch is the highest epoch that a producer gets.
const lastEpoch = math.MaxInt16 - 1

// Bump is the reason for the latest epoch bump. It decides what the holder of the previous epoch may still do.
type Bump int8

const (
	// BumpFinal leaves the previous epoch nothing: a new producer has taken over, or the new epoch is in use.
	BumpFinal Bump = iota
	// BumpEnded is the bump of an EndTxn request, which the producer may repeat.
	BumpEnded
	// BumpRecoverable is the bump of a timeout or of the producer's own InitProducerId request. The producer gets
	// the new epoch if it aborts or calls InitProducerId.
	BumpRecoverable
)

// Metadata is the stored state of a transactional id.
type Metadata struct {
	Producer Producer
	// PreviousID is the producer id that Producer.ID has replaced.
	PreviousID int64
	// NextID replaces an exhausted producer id when the transaction completes.
	NextID int64
	// StartMillis is when the latest transaction started, or -1. UpdateMillis is the time of the record.
	StartMillis, UpdateMillis int64
	// SetBackMillis is how far the writer's wall clock had been set back, which makes the times look older.
	SetBackMillis int64
	// Partitions are those of the open transaction.
	Partitions    Partitions
	TimeoutMillis int32
	State         State
	Bump          Bump
	// Version2 is set if the latest step followed transaction version 2. A decision has then bumped the epoch.
	Version2 bool
}

func (md *Metadata) timeout() time.Duration {
	return time.Duration(max(md.TimeoutMillis, 0)) * time.Millisecond // a negative duration would cancel the timer
}

// current returns the identity for the producer's next request.
func (md *Metadata) current() Producer {
	if md.NextID != NoProducerID {
		return Producer{md.NextID, 0}
	}
	return md.Producer
}

// isCurrent reports whether p is the identity for the producer's next request.
func (md *Metadata) isCurrent(p Producer) bool { return p == md.current() && p.Epoch <= lastEpoch }

// isPrevious reports whether p was current before the latest bump, and may still learn its successor.
func (md *Metadata) isPrevious(p Producer) bool {
	switch {
	case md.Bump == BumpFinal:
		return false
	case md.Producer.Epoch == 0:
		return p == Producer{md.PreviousID, lastEpoch}
	}
	return p == Producer{md.Producer.ID, md.Producer.Epoch - 1}
}

// reject returns the error for a producer that is not current.
func (md *Metadata) reject(p Producer) error {
	if p.ID >= 0 && (p.ID == md.Producer.ID || p.ID == md.PreviousID || p.ID == md.NextID) {
		return ErrFenced
	}
	return ErrProducerIDMapping
}

// rotate replaces the producer id.
func (md *Metadata) rotate(id int64) {
	md.PreviousID, md.Producer, md.NextID = md.Producer.ID, Producer{id, 0}, NoProducerID
}

// Partition names a partition.
type Partition struct {
	Topic string
	Index int32
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// Partitions is an immutable set, sorted by topic and index.
type Partitions []Partition

// Contains reports whether p is in the set.
func (s Partitions) Contains(p Partition) bool {
	_, found := slices.BinarySearchFunc(s, p, comparePartitions)
	return found
}

// with returns the union of s and an unsorted list.
func (s Partitions) with(more []Partition) Partitions {
	union := slices.Concat(s, more)
	slices.SortFunc(union, comparePartitions)
	return slices.Compact(union)
}

// ByTopic yields each topic with the indexes of its partitions.
func (s Partitions) ByTopic(yield func(topic string, indexes []int32) bool) {
	for i := 0; i < len(s); {
		topic := s[i].Topic
		var indexes []int32
		for ; i < len(s) && s[i].Topic == topic; i++ {
			indexes = append(indexes, s[i].Index)
		}
		if !yield(topic, indexes) {
			return
		}
	}
}
