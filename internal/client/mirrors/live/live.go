// Package live compares two copies of a compacted partition by their live records: the latest committed record of
// each key. Each copy is compacted at its own time, so their batches may differ.
package live

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"
)

// MaxKeys bounds the memory for the keys of a comparison, at about 100 bytes each.
const MaxKeys = 2_000_000

// Version is the live record of a key. The zero value stands for none, or for a tombstone.
type Version struct {
	Offset  int64
	content uint64 // a hash, never 0
}

// Exists reports whether the key has a value.
func (v Version) Exists() bool { return v.content != 0 }

// Scan visits the committed records of a copy in order, including those after the compared range.
type Scan func(ctx context.Context, visit func(*kgo.Record)) error

// Compare calls differ for each key whose live records below an offset differ, in no particular order. It omits the keys
// that have a later record in either copy. It scans both copies once for about every limit keys.
func Compare(ctx context.Context, a, b Scan, below int64, limit int, differ func(a, b Version)) error {
	for low := uint64(0); ; {
		set := &keySet{low: low, high: math.MaxUint64, limit: limit, keys: map[digest]key{}}
		for side, scan := range []Scan{a, b} {
			if err := scan(ctx, func(r *kgo.Record) { set.add(side, r, below) }); err != nil {
				return err
			}
		}
		for _, k := range set.keys {
			if !k.changed && k.sides[0] != k.sides[1] {
				differ(k.sides[0], k.sides[1])
			}
		}
		if set.high == math.MaxUint64 {
			return nil
		}
		low = set.high + 1
	}
}

type digest [2]uint64

type key struct {
	sides   [2]Version
	changed bool // a side has a record after the range, so it may have compacted those in the range
}

// keySet has the keys whose digests are in a range. The range shrinks to keep the number of keys within a limit.
type keySet struct {
	low, high uint64
	limit     int
	keys      map[digest]key
}

func (s *keySet) add(side int, r *kgo.Record, below int64) {
	d := digestOf(r.Key)
	if r.Key == nil || d[0] < s.low || d[0] > s.high { // compaction removes records without a key
		return
	}
	k, known := s.keys[d]
	switch {
	case r.Offset >= below && side == 1 && !known: // both copies were scanned below that offset, and lack the key there
		return
	case r.Offset >= below:
		k.changed = true
	case r.Value == nil:
		k.sides[side] = Version{}
	default:
		k.sides[side] = Version{r.Offset, contentOf(r)}
	}
	s.keys[d] = k
	for len(s.keys) > s.limit && s.low < s.high {
		s.high -= max(1, (s.high-s.low)/4)
		maps.DeleteFunc(s.keys, func(d digest, _ key) bool { return d[0] > s.high })
	}
}

func digestOf(b []byte) digest {
	sum := sha256.Sum256(b)
	return digest{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

func contentOf(r *kgo.Record) uint64 {
	b := binary.AppendVarint(nil, r.Timestamp.UnixMilli())
	field := func(value []byte) { b = append(binary.AppendVarint(b, int64(len(value))), value...) }
	field(r.Value)
	for _, h := range r.Headers {
		field([]byte(h.Key))
		field(h.Value)
	}
	return digestOf(b)[0] | 1
}
