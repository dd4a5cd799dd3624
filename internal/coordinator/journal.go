package coordinator

import (
	"iter"
	"maps"
	"slices"
)

// Position tells a machine when a record commits. Positions commit in ascending order, and the records of one batch
// share a position.
type Position uint64

const (
	// Committed is the position of records that were loaded from below the high watermark.
	Committed Position = iota
	// Inherited is the position of records that were loaded from above the high watermark. A new leader's high
	// watermark can lag, so an earlier coordinator may have acknowledged them. They may also be truncated. Until they
	// commit, neither the state before them nor the state after them is safe to return.
	Inherited
)

// Journal records how to undo a machine's uncommitted changes, so that it can serve reads from committed state
// without a second copy of that state. K names a part of the state, such as a group. U holds what one batch
// overwrote in that part. The zero value is an empty journal.
type Journal[K comparable, U any] struct {
	entries map[K][]JournalEntry[U]
}

// JournalEntry is what the records of one position overwrote.
type JournalEntry[U any] struct {
	Position Position
	Undo     U
}

// Entry returns the undo information of a key at an uncommitted position, for Apply to fill in. first reports whether
// this call created it. The pointer is valid until the journal changes again.
func (j *Journal[K, U]) Entry(key K, p Position) (undo *U, first bool) {
	entries := j.entries[key]
	if first = len(entries) == 0 || entries[len(entries)-1].Position != p; first {
		if j.entries == nil {
			j.entries = map[K][]JournalEntry[U]{}
		}
		entries = append(entries, JournalEntry[U]{Position: p})
		j.entries[key] = entries
	}
	return &entries[len(entries)-1].Undo, first
}

// Of returns the entries of a key, oldest first. There are none if all its changes are committed.
func (j *Journal[K, U]) Of(key K) []JournalEntry[U] { return j.entries[key] }

// Keys returns the keys that have uncommitted changes, in no particular order.
func (j *Journal[K, U]) Keys() iter.Seq[K] { return maps.Keys(j.entries) }

// Commit drops the entries up to and including a position.
func (j *Journal[K, U]) Commit(upTo Position) {
	for key, entries := range j.entries {
		if entries = slices.DeleteFunc(entries, func(e JournalEntry[U]) bool { return e.Position <= upTo }); len(entries) > 0 {
			j.entries[key] = entries
		} else {
			delete(j.entries, key)
		}
	}
	if len(j.entries) == 0 {
		j.entries = nil // a map never shrinks, and ranging over it costs its largest size
	}
}
