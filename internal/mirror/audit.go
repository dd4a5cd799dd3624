package mirror

import (
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
)

// maxDecompressed bounds the records of one batch.
const maxDecompressed = 256 << 20

// Audit finds the keys that a compacted copy has and its source has deleted.
//
// A first copy that takes longer than delete.retention.ms cannot tell whether a gap held a tombstone. But compaction
// removes a key's values before it purges the tombstone. So the copy has missed a tombstone only if it has a value that
// the source no longer has, and no later record with that key. The caller passes the committed batches in order.
//
// To bound its memory, an Audit may restrict itself to a share of the keys. The caller then repeats the pass.
type Audit struct {
	seed        maphash.Seed
	first, last uint64           // the range of the key hashes of this pass
	suspects    map[uint64]int64 // the offsets of the removed values that have no successor yet, by key hash
	limit       int
}

// NewAudit returns an Audit that holds at most limit keys.
func NewAudit(limit int) *Audit {
	return &Audit{seed: maphash.MakeSeed(), last: math.MaxUint64, suspects: map[uint64]int64{}, limit: limit}
}

// Compare adds a data batch of the copy. theirs is the source's batch with the same base offset, or nil.
func (a *Audit) Compare(own, theirs record.Batch) error {
	if theirs != nil && theirs.CRC() == own.CRC() {
		return a.Supersede(own)
	}
	kept := map[int32]bool{}
	if theirs != nil {
		err := theirs.Walk(maxDecompressed, func(r record.Record) error {
			kept[r.OffsetDelta] = true
			return nil
		})
		if err != nil {
			return err
		}
	}
	return a.walk(own, func(key uint64, r record.Record) {
		if r.Value == nil || kept[r.OffsetDelta] {
			delete(a.suspects, key)
			return
		}
		a.suspects[key] = own.BaseOffset() + int64(r.OffsetDelta)
		for len(a.suspects) > a.limit {
			a.last = a.first + (a.last-a.first)/2
			maps.DeleteFunc(a.suspects, func(key uint64, _ int64) bool { return key > a.last })
		}
	})
}

// Supersede adds a data batch of the copy that needs no comparison.
func (a *Audit) Supersede(own record.Batch) error {
	if len(a.suspects) == 0 {
		return nil
	}
	return a.walk(own, func(key uint64, _ record.Record) { delete(a.suspects, key) })
}

// walk visits the records whose keys belong to this pass.
func (a *Audit) walk(b record.Batch, visit func(key uint64, r record.Record)) error {
	return b.Walk(maxDecompressed, func(r record.Record) error {
		if key := maphash.Bytes(a.seed, r.Key); r.Key != nil && a.first <= key && key <= a.last {
			visit(key, r)
		}
		return nil
	})
}

// Pending reports whether Suspects would return any offset.
func (a *Audit) Pending() bool { return len(a.suspects) > 0 }

// Suspects returns the sorted offsets of the values that the source has removed, and that no later record supersedes.
func (a *Audit) Suspects() []int64 { return slices.Sorted(maps.Values(a.suspects)) }

// NextPass prepares a pass for the remaining keys, and reports whether there are any.
func (a *Audit) NextPass() bool {
	if a.last == math.MaxUint64 {
		return false
	}
	a.first, a.last = a.last+1, math.MaxUint64
	clear(a.suspects)
	return true
}

// HasRecord reports whether a batch has a record at an offset.
func HasRecord(b record.Batch, offset int64) (found bool, err error) {
	err = b.Walk(maxDecompressed, func(r record.Record) error {
		found = found || b.BaseOffset()+int64(r.OffsetDelta) == offset
		return nil
	})
	return found, err
}
