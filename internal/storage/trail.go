package storage

import (
	"math"
	"slices"
	"sync"
)

const (
	// trailStep is the minimum distance in bytes between two marks of a trail. With small batches, a fetch of
	// 64 KiB that ends at a mark is about an eighth shorter at worst.
	trailStep = 8 << 10
	// trailPart is how many marks form a part, the unit in which marks are allocated and dropped. A full part
	// covers about 2 MiB of a segment or more.
	trailPart = 254
	// trailParts is the maximum number of parts in all trails of a directory. That many take 4 MiB, and cover
	// about 4 GiB or more of segment data if they are full.
	trailParts = 2048
)

// trail is a sparse in-memory index of a segment. It has batch boundaries (marks), at least trailStep bytes
// apart, for the bytes that this process has recently written. It serves consumers that are behind the most
// recent batches (see tail): a read that starts and ends at marks is located without reading the index file or
// the segment file.
//
// The segment's lock guards it.
type trail struct {
	parts []*trailMarks // in the order of the file
	last  int64         // position of the last mark

	near   *trailMarks // the part with the mark that trail.to found last; nearAt is the mark's index in it
	nearAt int
}

type trailMarks struct {
	segment *logSegment
	slot    int // its index in Directory.trails.parts
	n       int
	marks   [trailPart]offsetMark
}

// offsetMark is a mark in the compact form of an index entry, with an offset relative to the segment's base.
type offsetMark struct{ rel, pos int32 }

// markLocked adds the batch at m to the segment's trail, if it is far enough from the last mark. It may return
// an evicted part of any segment's trail, which the caller must drop after releasing the segment's lock.
func (s *logSegment) markLocked(m mark) (old *trailMarks) {
	t := &s.trail
	if m.pos-t.last < trailStep {
		return nil
	}
	if n := len(t.parts); n == 0 || t.parts[n-1].n == trailPart {
		begun := &trailMarks{segment: s}
		t.parts = append(t.parts, begun)
		old = s.log.dir.trails.enter(begun)
	}
	p := t.parts[len(t.parts)-1]
	p.marks[p.n] = offsetMark{rel: int32(m.offset - s.base), pos: int32(m.pos)}
	p.n++
	t.last = m.pos
	return old
}

// from returns the position of the batch that starts at the relative offset rel, or 0 if that batch has no
// mark.
func (t *trail) from(rel int64) int64 {
	if m := t.to(rel, math.MaxInt64); int64(m.rel) == rel {
		return int64(m.pos)
	}
	return 0
}

// nearMarks is how many marks a search checks first, starting at the previous result, because a consumer continues
// from there.
const nearMarks = 16

// to returns the last mark at or below both the relative offset rel and the position limit, or the zero mark.
// It is on the hot path of fetches that are behind the tail, so the binary searches are inlined by hand.
func (t *trail) to(rel, limit int64) offsetMark {
	if p := t.near; p != nil && p.marks[t.nearAt].within(rel, limit) {
		for i := t.nearAt + 1; i < min(p.n, t.nearAt+nearMarks); i++ {
			if !p.marks[i].within(rel, limit) {
				t.nearAt = i - 1
				return p.marks[i-1]
			}
		}
	}
	i, n := 0, len(t.parts)
	for i < n {
		if h := (i + n) / 2; t.parts[h].marks[0].within(rel, limit) {
			i = h + 1
		} else {
			n = h
		}
	}
	if i == 0 {
		return offsetMark{}
	}
	p := t.parts[i-1]
	i, n = 1, p.n
	for i < n {
		if h := (i + n) / 2; p.marks[h].within(rel, limit) {
			i = h + 1
		} else {
			n = h
		}
	}
	t.near, t.nearAt = p, i-1
	return p.marks[i-1]
}

func (m *offsetMark) within(rel, limit int64) bool {
	return int64(m.rel) <= rel && int64(m.pos) <= limit
}

// trails bounds the memory of all trails of a directory: the oldest parts are dropped first. No other lock is taken under its
// lock.
type trails struct {
	mu    sync.Mutex
	parts []*trailMarks // a ring of trailParts
	next  int
}

// enter adds a part, and returns the part that it evicts, if any.
func (t *trails) enter(p *trailMarks) (old *trailMarks) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, t.parts[t.next], p.slot = t.parts[t.next], p, t.next
	t.next = (t.next + 1) % len(t.parts)
	return old
}

// forget frees the ring slots of the given parts, except for slots that newer parts have taken.
func (t *trails) forget(parts []*trailMarks) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range parts {
		if t.parts[p.slot] == p {
			t.parts[p.slot] = nil
		}
	}
}

// drop removes a part from its trail.
func (p *trailMarks) drop() {
	p.segment.mu.Lock()
	defer p.segment.mu.Unlock()
	p.segment.trail.parts = slices.DeleteFunc(p.segment.trail.parts, func(have *trailMarks) bool { return have == p })
}

// clearTrailLocked drops the segment's trail when the segment is truncated or retired.
func (s *logSegment) clearTrailLocked() {
	s.log.dir.trails.forget(s.trail.parts)
	s.trail = trail{}
}
