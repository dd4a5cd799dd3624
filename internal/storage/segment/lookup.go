package segment

import (
	"io"
	"sort"
)

// Hint is where a search for a batch starts. The zero Hint is the start of the segment.
type Hint struct {
	OffsetEntry
	Indexed bool  // OffsetEntry is set
	Gap     int64 // the distance to the batch of the next entry; 0 if unknown
}

// LastEntry returns the last entry that satisfies ok, or the zero Hint. ok must hold for a prefix of the entries.
func LastEntry(entries []OffsetEntry, ok func(OffsetEntry) bool) Hint {
	i := sort.Search(len(entries), func(i int) bool { return !ok(entries[i]) })
	if i == 0 {
		return Hint{}
	}
	h := Hint{OffsetEntry: entries[i-1], Indexed: true}
	if i < len(entries) {
		h.Gap = int64(entries[i].Pos - h.Pos)
	}
	return h
}

// blockEntries is the number of entries in a full IndexBlock: one page.
const blockEntries = 512

// IndexBlock is a range of an offset index. Callers can cache it for nearby lookups.
type IndexBlock struct {
	Entries []OffsetEntry // never empty
	first   int           // the number of Entries[0] in the index
}

// ReadIndexBlock searches an offset index of n entries for the block with the last entry that satisfies ok. It
// returns nil if no entry does.
func ReadIndexBlock(f io.ReaderAt, n int, ok func(OffsetEntry) bool) (*IndexBlock, error) {
	var failed error
	i := sort.Search((n+blockEntries-1)/blockEntries, func(i int) bool {
		e, err := ReadOffsetEntries(f, i*blockEntries, 1)
		if err != nil {
			failed = err
			return true
		}
		return !ok(e[0])
	})
	if failed != nil || i == 0 {
		return nil, failed
	}
	first := (i - 1) * blockEntries
	entries, err := ReadOffsetEntries(f, first, min(blockEntries, n-first))
	if err != nil {
		return nil, err
	}
	return &IndexBlock{Entries: entries, first: first}, nil
}

// Covers reports whether the last entry that satisfies ok, in an index of n entries, must be in the block.
func (b *IndexBlock) Covers(n int, ok func(OffsetEntry) bool) bool {
	last := b.first+len(b.Entries) >= n
	return ok(b.Entries[0]) && (last || !ok(b.Entries[len(b.Entries)-1]))
}
