package compaction

import (
	"hash/maphash"
	"math/bits"
)

// offsetMap holds the last offset of each key, in bounded memory. It stores 128-bit hashes instead of the keys,
// so a collision would lose a value. The seeds are random for each map, so no client can choose colliding keys,
// and a chance collision takes about 2^64 keys.
type offsetMap struct {
	slots []mapSlot
	seeds [2]maphash.Seed
	used  int
	limit int // the maximum of used
}

// mapSlot is free while next is 0.
type mapSlot struct {
	hash [2]uint64
	next int64 // the offset after the record
}

// SlotSize is how many bytes of MapBytes a key takes, before LoadFactor is applied.
const SlotSize = 24

// newOffsetMap returns a map for at most the given number of keys, which takes at most size bytes. load is the
// share of its slots that may be used.
func newOffsetMap(keys, size int64, load float64) *offsetMap {
	slots := max(2, min(int64(float64(keys)/load)+1, size/SlotSize))
	return &offsetMap{
		slots: make([]mapSlot, slots), limit: min(int(slots)-1, max(1, int(float64(slots)*load))), // find needs a free slot
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
	}
}

// find returns the slot of a key, or the one where it would go.
func (m *offsetMap) find(key []byte) (*mapSlot, [2]uint64) {
	h := [2]uint64{maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)}
	i, _ := bits.Mul64(h[0], uint64(len(m.slots)))
	for {
		s := &m.slots[i]
		if s.next == 0 || s.hash == h {
			return s, h
		}
		i++
		if i == uint64(len(m.slots)) {
			i = 0
		}
	}
}

// put records a key's offset, which must be above all earlier ones. It reports false if there is no room for
// another key.
func (m *offsetMap) put(key []byte, offset int64) bool {
	s, h := m.find(key)
	if s.next == 0 {
		if m.used == m.limit {
			return false
		}
		m.used++
		s.hash = h
	}
	s.next = offset + 1
	return true
}

// superseded reports whether the key has a later record than the one at offset.
func (m *offsetMap) superseded(key []byte, offset int64) bool {
	s, _ := m.find(key)
	return s.next > offset+1
}
