package binding

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
)

// latestByKey passes on the records of a log nearly as compaction would leave them. It holds a number of records at a time,
// and passes on the last of each key, in the order of the log. So a commit that a later one of its key replaces costs a
// look-up and a copy, and is not applied to the state machine. Most records of a log's active segment are such commits, and
// that is often not compacted yet.
type latestByKey struct {
	apply  func(coordinator.Record) error
	deltas compaction.Deltas // they replace no record
	keys   int               // the most records in held; a power of two
	slots  []uint32          // a hash table from keys to their index in held, plus 1; 0: free
	seed   maphash.Seed
	held   []heldRecord
	bytes  []byte // the keys and values of held, and values that were replaced
}

const (
	// latestKeys and latestBytes bound the records that are held. They fit into a processor's cache, so that a log without
	// repeated keys takes little longer to load.
	latestKeys  = 1 << 15
	latestBytes = 4 << 20
)

// heldRecord is the last record of a key.
type heldRecord struct {
	offset     int64
	key, value span
	null       bool // the value is null
}

// span is a range of bytes.
type span struct{ from, to int }

// newLatestByKey returns a latestByKey that holds this many keys at a time.
func newLatestByKey(keys int, apply func(coordinator.Record) error) *latestByKey {
	return &latestByKey{apply: apply, keys: keys, seed: maphash.MakeSeed()}
}

// add takes the record at an offset. It keeps copies of the record's bytes.
func (l *latestByKey) add(offset int64, r coordinator.Record) error {
	size := len(r.Key) + len(r.Value)
	if r.Key == nil || r.Transaction != nil || size > latestBytes || l.deltas.Match(r.Key) { // a transactional record may yet be aborted
		if err := l.flush(); err != nil {
			return err
		}
		return l.forward(offset, r)
	}
	slot := l.find(r.Key)
	if *slot == 0 && len(l.held) == l.keys || len(l.bytes)+size > latestBytes {
		if err := l.flush(); err != nil {
			return err
		}
		slot = l.find(r.Key)
	}
	if *slot == 0 {
		l.held = append(l.held, heldRecord{key: l.keep(r.Key)})
		*slot = uint32(len(l.held))
	}
	h := &l.held[*slot-1]
	h.offset, h.null = offset, r.Value == nil
	if len(r.Value) > h.value.to-h.value.from {
		h.value = l.keep(r.Value)
	} else {
		h.value.to = h.value.from + copy(l.bytes[h.value.from:], r.Value)
	}
	return nil
}

// find returns the slot of a key, or the free one for it.
func (l *latestByKey) find(key []byte) *uint32 {
	if l.slots == nil {
		l.slots = make([]uint32, 2*l.keys)
	}
	for i := maphash.Bytes(l.seed, key); ; i++ {
		slot := &l.slots[i%uint64(len(l.slots))]
		if *slot == 0 || bytes.Equal(l.of(l.held[*slot-1].key), key) {
			return slot
		}
	}
}

func (l *latestByKey) keep(p []byte) span {
	s := span{len(l.bytes), len(l.bytes) + len(p)}
	l.bytes = append(l.bytes, p...)
	return s
}

func (l *latestByKey) of(s span) []byte { return l.bytes[s.from:s.to] }

// flush passes on the records that are held.
func (l *latestByKey) flush() error {
	if len(l.held) == 0 {
		return nil
	}
	slices.SortFunc(l.held, func(a, b heldRecord) int { return cmp.Compare(a.offset, b.offset) })
	for i := range l.held {
		h := &l.held[i]
		r := coordinator.Record{Key: l.of(h.key)}
		if !h.null {
			r.Value = l.of(h.value)
		}
		if err := l.forward(h.offset, r); err != nil {
			return err
		}
	}
	clear(l.slots)
	l.held, l.bytes = l.held[:0], l.bytes[:0]
	return nil
}

func (l *latestByKey) forward(offset int64, r coordinator.Record) error {
	if err := l.apply(r); err != nil {
		return fmt.Errorf("offset %d: %w", offset, err)
	}
	return nil
}
