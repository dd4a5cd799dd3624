// Package producers tracks the idempotent and transactional producers of a log, so that a retried batch can be
// distinguished from a new one. The state is a fold over the log's batches: the same batches always yield the
// same state.
package producers

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
)

// window is how many batches of a producer are remembered: as many as it may have in flight.
const window = 5

// batch is a batch in a producer's window.
type batch struct {
	lastSeq    int32
	delta      int32 // last minus first sequence, which equals last minus base offset
	lastOffset int64
	timestamp  int64
}

func (b *batch) baseOffset() int64 { return b.lastOffset - int64(b.delta) }
func (b *batch) firstSeq() int32   { return record.AddSequence(b.lastSeq, -b.delta) }

// producer is the state of a producer id.
type producer struct {
	epoch            int16
	n                int8 // number of known batches in this epoch
	coordinatorEpoch int32
	txnStart         int64 // first offset of the open transaction; -1 if none is open
	marker           int64 // offset of the last marker; -1 if none is known
	epochMarker      int64 // offset of the last marker that could end a transaction of this epoch, for guards; or -1
	lastTimestamp    int64
	seen             int64         // wall clock, for Expire; it is not written to snapshots
	batches          [window]batch // oldest first
}

func (p *producer) last() *batch { return &p.batches[p.n-1] }

// lastDataOffset returns the last offset of the last data batch in this epoch, -1 if none is known.
func (p *producer) lastDataOffset() int64 {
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
	txns       *Transactions

	// These are not part of the fold.
	early           map[int64]early
	awaited         map[int64]awaited
	limited         bool  // Limit has evicted producers, which may continue at any time
	newFrom         int64 // see NewFrom
	watermark       int64 // see SetWatermark
	lostFrom        int64 // see LostTail
	forgottenBelow  int64 // see ForgetBelow
	forgottenMarker int64 // the highest marker offset of the forgotten producers, for guards
}

// New returns the state of a log without batches.
func New() *State {
	return &State{byID: map[int64]*producer{}, lastOffset: -1, txns: newTransactions(), newFrom: math.MaxInt64, forgottenMarker: -1}
}

// Transactions returns the part of the state that readers may use without the owner's lock.
func (s *State) Transactions() *Transactions { return s.txns }

// SetWatermark gives a state that is being rebuilt a lower bound of the high watermark, so that Apply need not
// remember the transactions that ended below it.
func (s *State) SetWatermark(offset int64) {
	s.watermark = offset
	s.txns.Release(offset)
}

// HasOpen reports whether any transaction is open.
func (s *State) HasOpen() bool { return s.txns.count() > 0 }

// NewFrom tells the state of a new log that this producer id and all higher ones were allocated after its topic
// was created. Such a producer cannot have written to an earlier topic with the same name.
func (s *State) NewFrom(id int64) { s.newFrom = id }

// Inherit takes what no snapshot has from the state of the same log in another directory.
func (s *State) Inherit(old *State) {
	s.limited, s.newFrom, s.lostFrom = old.limited, old.newFrom, old.lostFrom
}

// isNew reports whether this cluster issued an id after the topic was created. An id far above NewFrom is from
// another cluster, whose producer was redirected here.
func (s *State) isNew(id int64) bool { return id >= s.newFrom && id-s.newFrom < 1<<24 }

// Len returns the number of producer ids.
func (s *State) Len() int { return len(s.byID) }

// LastOffset returns the last offset of the newest batch that changed the state, -1 if none is known.
func (s *State) LastOffset() int64 { return s.lastOffset }

// Change is the effect of Stage. It is passed to either Confirm or Undo.
type Change struct {
	id         int64
	existed    bool
	before     producer
	lastOffset int64

	offset, now          int64 // of the batch
	opens, marks, aborts bool
}

// Aborted is an aborted transaction.
type Aborted struct {
	ProducerID  int64
	First, Last int64 // the offsets of its first record and of its marker
	Stable      int64 // all transactions that start below this offset had ended at the marker
}

// Apply accounts for a batch that was read from the log. It returns the transaction that the batch aborts, if any.
func (s *State) Apply(b record.Batch, now int64) (a Aborted, aborts bool, err error) {
	c, err := s.Stage(b, Rules{}, now)
	if err != nil {
		return a, false, err
	}
	a, aborts = s.Confirm(&c)
	if c.marks {
		s.txns.Release(s.watermark)
		s.txns.limitHolds()
	}
	return a, aborts, nil
}

// Stage accounts for a batch that has its offsets and is about to be written, so that Check sees it. The header
// is enough, except for a control batch. now is the wall clock in milliseconds.
func (s *State) Stage(b record.Batch, rules Rules, now int64) (Change, error) {
	marker, decided, err := b.Marker()
	if err != nil {
		return Change{}, err
	}
	if b.BaseOffset() < s.forgottenBelow { // the log is being copied, so ForgetBelow has more to remove
		s.forgottenBelow = 0
	}
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	p := s.byID[id]
	change := Change{id: id, existed: p != nil, lastOffset: s.lastOffset, offset: b.BaseOffset(), now: now}
	if p == nil {
		p = &producer{epoch: epoch, coordinatorEpoch: -1, txnStart: -1, marker: -1, epochMarker: -1}
		s.byID[id] = p
	}
	if p.n == 0 && !b.IsControl() {
		delete(s.awaited, id)
	}
	if len(s.early) > 0 {
		delete(s.early, id)
	}
	change.before = *p
	if epoch != p.epoch {
		p.epoch, p.n, p.epochMarker = epoch, 0, -1
	}
	p.lastTimestamp, p.seen = b.MaxTimestamp(), now
	s.lastOffset = b.LastOffset()
	switch {
	case b.IsControl():
		if decided { // compaction empties a marker only after all data of its transaction
			p.coordinatorEpoch, change.aborts = marker.CoordinatorEpoch, !marker.Commit
		}
		if !rules.Version2 || epoch == math.MaxInt16 { // a bumped marker ends a transaction of an earlier epoch
			p.epochMarker = b.BaseOffset()
		}
		p.txnStart, p.marker, change.marks = -1, b.BaseOffset(), true
		return change, nil
	case b.IsTransactional() && p.txnStart < 0 && b.Count() > 0: // the marker of an emptied batch may have been purged
		p.txnStart, change.opens = b.BaseOffset(), true
	}
	if p.n == window {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = batch{lastSeq: b.LastSequence(), delta: b.LastOffsetDelta(), lastOffset: b.LastOffset(), timestamp: b.MaxTimestamp()}
	p.n++
	return change, nil
}

// Confirm publishes the oldest staged change to Transactions, after its batch was written. It returns the
// transaction that the batch aborts, if any.
func (s *State) Confirm(c *Change) (a Aborted, aborts bool) {
	switch {
	case c.opens:
		s.txns.begin(c.offset, c.now)
	case c.marks:
		s.txns.markerEnd.Store(c.offset + 1)
		if first := c.before.txnStart; first >= 0 {
			return Aborted{ProducerID: c.id, First: first, Last: c.offset, Stable: s.txns.end(first, c.offset)}, c.aborts
		}
	}
	return a, false
}

// Undo reverts the newest staged change.
func (s *State) Undo(c Change) {
	s.lastOffset = c.lastOffset
	if !c.existed {
		delete(s.byID, c.id)
		return
	}
	*s.byID[c.id] = c.before
}

// Touch marks all producers as seen at a wall-clock time. A restored state needs this, because snapshots do not
// store these times.
func (s *State) Touch(now int64) {
	for _, p := range s.byID {
		p.seen = now
	}
	s.txns.touch(now)
}

// Expire forgets the producers without an open transaction that were last seen before a wall-clock time. It
// uses the time of the append, not the batch's timestamp, which the producer chooses. If a live producer were
// forgotten, its retry would be appended twice.
func (s *State) Expire(before int64) {
	for id, p := range s.byID {
		if p.seen < before && p.txnStart < 0 {
			s.forget(id)
		}
	}
}

// Clear forgets all producers and transactions of a state that is being rebuilt, because it has missed some batches.
func (s *State) Clear() {
	clear(s.byID)
	s.txns, s.limited = newTransactions(), true
	s.txns.Release(s.watermark)
}

func (s *State) forget(id int64) {
	s.forgottenMarker = max(s.forgottenMarker, s.byID[id].marker)
	delete(s.byID, id)
}

// Limit evicts producers if their number exceeds the limit most. It evicts the excess plus an eighth of the
// limit, longest idle first. It orders them by offset, not by a clock, so that recovery evicts nearly the same
// ones. Producers with an open transaction stay.
func (s *State) Limit(most int) {
	if len(s.byID) <= most || len(s.byID)-s.txns.count() <= most/8 { // the scan must free enough to pay off
		return
	}
	type lastBatch struct{ offset, id int64 }
	order := make([]lastBatch, 0, len(s.byID))
	for id, p := range s.byID {
		if p.txnStart < 0 {
			order = append(order, lastBatch{max(p.lastDataOffset(), p.marker), id})
		}
	}
	slices.SortFunc(order, func(a, b lastBatch) int { return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.id, b.id)) })
	for _, b := range order[:min(len(order), len(s.byID)-most+most/8)] {
		s.forget(b.id)
	}
	s.limited = true
}

// AddIdle completes the state at an offset from a later state of the same log. It adds the missing producers that have
// written nothing from that offset on, and have no open transaction.
func (s *State) AddIdle(later *State, offset int64) {
	for id, p := range later.byID {
		if s.byID[id] != nil || p.n == 0 || p.txnStart >= 0 || max(p.lastDataOffset(), p.marker) >= offset {
			continue
		}
		idle := *p
		idle.marker, idle.epochMarker = -1, -1 // s has not seen these markers
		s.byID[id], s.lastOffset = &idle, max(s.lastOffset, p.lastDataOffset())
	}
}

// Intersect forgets the ids that other does not know.
func (s *State) Intersect(other *State) {
	maps.DeleteFunc(s.byID, func(id int64, _ *producer) bool { return other.byID[id] == nil })
}

// Needs reports whether the state depends on a batch's header: the batch is in the window that detects retries,
// or is the producer's last marker, which carries its epoch.
func (s *State) Needs(b record.Batch) bool {
	p := s.byID[b.ProducerID()]
	if p == nil || p.epoch != b.ProducerEpoch() {
		return false
	}
	if b.IsControl() {
		return b.BaseOffset() >= p.marker
	}
	return slices.ContainsFunc(p.batches[:p.n], func(known batch) bool { return known.lastOffset == b.LastOffset() })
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
