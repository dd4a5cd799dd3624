// Package producers tracks the idempotent and transactional producers of a log, so that a retried batch can be
// distinguished from a new one. The state is a fold over the log's batches: the same batches always yield the
// same state.
package producers

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
)

// Why Check refuses a batch.
var (
	// ErrOutOfOrderSequence: a producer's batch does not follow its last one.
	ErrOutOfOrderSequence = errors.New("storage: out of order sequence number")
	// ErrFirstBatchMissing is an ErrOutOfOrderSequence of the first batch that a log gets from a producer which may have written to an earlier one.
	ErrFirstBatchMissing = fmt.Errorf("%w: the producer's first batch is missing", ErrOutOfOrderSequence)
	// ErrInvalidProducerEpoch: the producer was fenced by a newer epoch of its id.
	ErrInvalidProducerEpoch = errors.New("storage: invalid producer epoch")
)

// window is how many batches of a producer are remembered: as many as it may have in flight.
const window = 5

// batch is a batch in a producer's window.
type batch struct {
	lastSeq    int32
	delta      int32 // last sequence less first, and last offset less base offset
	lastOffset int64
	timestamp  int64
}

func (b *batch) baseOffset() int64 { return b.lastOffset - int64(b.delta) }
func (b *batch) firstSeq() int32   { return record.AddSequence(b.lastSeq, -b.delta) }

// producer is the state of a producer id.
type producer struct {
	epoch            int16
	n                int8 // batches known, of this epoch
	coordinatorEpoch int32
	txnStart         int64
	lastTimestamp    int64
	seen             int64         // wall clock, for Expire; it is not written to snapshots
	batches          [window]batch // oldest first
}

func (p *producer) last() *batch { return &p.batches[p.n-1] }

// lastOffset returns the last offset of the last batch that is known, -1 if none is.
func (p *producer) lastOffset() int64 {
	if p.n == 0 {
		return -1
	}
	return p.last().lastOffset
}

// State is the state of all producer ids of a log. Its owner guards it with the lock under which it appends to the log, so
// that a batch and its retry are never both appended.
type State struct {
	byID       map[int64]*producer
	lastOffset int64
	early      map[int64]early // by producer ids; not a part of the fold
	limited    bool            // Limit has forgotten producers, which may go on at any time
	newFrom    int64           // see NewFrom
}

// early has the least and the last sequence of a producer that were refused because its first batch is missing.
type early struct{ least, last int32 }

// maxEarly bounds the producers whose first batches are missed.
const maxEarly = 1000

// New returns the state of a log without batches.
func New() *State { return &State{byID: map[int64]*producer{}, lastOffset: -1, newFrom: math.MaxInt64} }

// NewFrom tells the state of a new log that ids from this one on were given out after its topic was created: such a producer has not written to
// an earlier topic of this name.
func (s *State) NewFrom(id int64) { s.newFrom = id }

// Len returns the number of producer ids.
func (s *State) Len() int { return len(s.byID) }

// LastOffset returns the last offset of the newest batch that changed the state, -1 if none is known.
func (s *State) LastOffset() int64 { return s.lastOffset }

// Duplicate is a batch that is in the log already.
type Duplicate struct {
	BaseOffset int64
	Timestamp  int64 // its greatest
}

// Check decides whether a leader may append a batch. It returns true, and the earlier batch, if the batch is in the
// log already.
//
// The rules are Kafka's, but for the first batch of a producer. An id that is not known may begin with any sequence, because the log may have forgotten it: the producer
// was silent for long, its records were deleted, or the topic was. It does so at the second try only: the batch before may have been refused a moment ago,
// because the leader was not ready, and comes again before this one. A new epoch begins with 0. Otherwise batches follow one another modulo 2^31, and
// each of the last five is taken for a retry.
func (s *State) Check(b record.Batch) (Duplicate, bool, error) {
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	p := s.byID[id]
	if p == nil {
		if first := b.BaseSequence(); first > 0 && !b.IsControl() && s.tooEarly(id, first) {
			reason := ErrFirstBatchMissing
			if s.lastOffset < 0 && id >= s.newFrom {
				reason = ErrOutOfOrderSequence
			}
			return Duplicate{}, false, fmt.Errorf("%w: producer %d starts with sequence %d, expected 0", reason, id, first)
		}
		return Duplicate{}, false, nil
	}
	if epoch < p.epoch {
		return Duplicate{}, false, fmt.Errorf("%w: producer %d has epoch %d, but the batch has epoch %d", ErrInvalidProducerEpoch, id, p.epoch, epoch)
	}
	if b.IsControl() {
		return Duplicate{}, false, nil
	}
	first, last := b.BaseSequence(), b.LastSequence()
	if epoch > p.epoch {
		if first != 0 {
			return Duplicate{}, false, fmt.Errorf("%w: producer %d starts epoch %d with sequence %d, expected 0", ErrOutOfOrderSequence, id, epoch, first)
		}
		return Duplicate{}, false, nil
	}
	for i := range p.batches[:p.n] {
		if known := &p.batches[i]; known.lastSeq == last && known.firstSeq() == first {
			return Duplicate{BaseOffset: known.baseOffset(), Timestamp: known.timestamp}, true, nil
		}
	}
	expected := int32(0)
	if p.n > 0 {
		expected = record.AddSequence(p.last().lastSeq, 1)
	}
	if first == expected {
		return Duplicate{}, false, nil
	}
	return Duplicate{}, false, fmt.Errorf("%w: producer %d, epoch %d: sequence %d, expected %d", ErrOutOfOrderSequence, id, epoch, first, expected)
}

// tooEarly reports whether a producer may have a batch before the one with this sequence, and notes that it is refused.
func (s *State) tooEarly(id int64, first int32) bool {
	e, known := s.early[id]
	if s.limited || known && (first == e.least || first == e.last) || !known && len(s.early) >= maxEarly {
		return false
	}
	if s.early == nil {
		s.early = map[int64]early{}
	}
	if !known || first < e.least {
		e.least = first
	}
	e.last = first // the others may be given up meanwhile
	s.early[id] = e
	return true
}

// Change is the effect of an Apply, for Undo.
type Change struct {
	id         int64
	existed    bool
	before     producer
	lastOffset int64
}

// Apply accounts for a batch of the log, which has its offsets. The header is enough, but for a control batch, which is read.
// now is the time of the wall clock in ms.
func (s *State) Apply(b record.Batch, now int64) (Change, error) {
	marker, err := ParseMarker(b)
	if err != nil {
		return Change{}, err
	}
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	p := s.byID[id]
	change := Change{id: id, existed: p != nil, lastOffset: s.lastOffset}
	if p == nil {
		p = &producer{epoch: epoch, coordinatorEpoch: -1, txnStart: -1}
		s.byID[id] = p
	} else {
		change.before = *p
	}
	if epoch != p.epoch {
		p.epoch, p.n = epoch, 0
	}
	delete(s.early, id)
	p.lastTimestamp, p.seen = b.MaxTimestamp(), now
	s.lastOffset = b.LastOffset()
	switch {
	case b.IsControl():
		p.coordinatorEpoch = marker.CoordinatorEpoch
		p.txnStart = -1
		return change, nil
	case b.IsTransactional() && p.txnStart < 0 && b.Count() > 0: // the marker of an emptied batch may have been purged
		p.txnStart = b.BaseOffset()
	}
	if p.n == window {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = batch{lastSeq: b.LastSequence(), delta: b.LastOffsetDelta(), lastOffset: b.LastOffset(), timestamp: b.MaxTimestamp()}
	p.n++
	return change, nil
}

// Undo takes back the newest change.
func (s *State) Undo(c Change) {
	s.lastOffset = c.lastOffset
	if !c.existed {
		delete(s.byID, c.id)
		return
	}
	*s.byID[c.id] = c.before
}

// Touch counts all producers as seen at a time of the wall clock. It is for a state that was read back: a snapshot does not hold
// these times.
func (s *State) Touch(now int64) {
	for _, p := range s.byID {
		p.seen = now
	}
}

// Expire forgets the ids that were last seen before a time of the wall clock and have no open transaction. That is the time of the
// append, not the batch's timestamp: the producer chooses that, and if its id were forgotten while it lives, a retry would be
// appended twice.
func (s *State) Expire(before int64) {
	maps.DeleteFunc(s.byID, func(_ int64, p *producer) bool { return p.seen < before && p.txnStart < 0 })
}

// Limit forgets producers if there are more than most: an eighth of most and the excess, those first that have been silent longest.
// The order is that of offsets, not of a clock, so that recovery forgets nearly the same ones. Ids with an open transaction stay.
func (s *State) Limit(most int) {
	if len(s.byID) <= most {
		return
	}
	type lastBatch struct{ offset, id int64 }
	order := make([]lastBatch, 0, len(s.byID))
	for id, p := range s.byID {
		if p.txnStart < 0 {
			order = append(order, lastBatch{p.lastOffset(), id})
		}
	}
	slices.SortFunc(order, func(a, b lastBatch) int { return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.id, b.id)) })
	for _, b := range order[:min(len(order), len(s.byID)-most+most/8)] {
		delete(s.byID, b.id)
	}
	s.limited = true
}

// Intersect forgets the ids that other does not know.
func (s *State) Intersect(other *State) {
	maps.DeleteFunc(s.byID, func(id int64, _ *producer) bool { return other.byID[id] == nil })
}

// FirstOpen returns the first offset of the earliest open transaction, the greatest offset if none is open.
func (s *State) FirstOpen() int64 {
	first := int64(math.MaxInt64)
	for _, p := range s.byID {
		if p.txnStart >= 0 {
			first = min(first, p.txnStart)
		}
	}
	return first
}

// Needs reports whether the state depends on the header of a batch of the log: it is one of those that retries are told from,
// or the marker that carries the producer's epoch.
func (s *State) Needs(b record.Batch) bool {
	p := s.byID[b.ProducerID()]
	if p == nil || p.epoch != b.ProducerEpoch() {
		return false
	}
	return b.IsControl() || slices.ContainsFunc(p.batches[:p.n], func(known batch) bool { return known.lastOffset == b.LastOffset() })
}

// Producer is the state of a producer id as DescribeProducers shows it.
type Producer struct {
	ProducerID       int64
	Epoch            int16
	LastSequence     int32 // -1 if no batch of this epoch is known
	LastTimestamp    int64
	CoordinatorEpoch int32 // of the last transaction marker, -1 if none
	TxnStartOffset   int64 // first offset of the open transaction, -1 if none
}

// All returns the producers in order of their ids.
func (s *State) All() []Producer {
	all := make([]Producer, 0, len(s.byID))
	for _, id := range s.ids() {
		p := s.byID[id]
		one := Producer{
			ProducerID: id, Epoch: p.epoch, LastSequence: record.NoSequence, LastTimestamp: p.lastTimestamp,
			CoordinatorEpoch: p.coordinatorEpoch, TxnStartOffset: p.txnStart,
		}
		if p.n > 0 {
			one.LastSequence = p.last().lastSeq
		}
		all = append(all, one)
	}
	return all
}

func (s *State) ids() []int64 { return slices.Sorted(maps.Keys(s.byID)) }
