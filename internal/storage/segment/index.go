package segment

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Sizes of the entries of the two indexes; docs/development/formats/indexes.md has the diagrams.
const (
	OffsetEntrySize = 8
	TimeEntrySize   = 12
)

// OffsetEntry is an entry of the offset index: the batch at position Pos ends with offset Rel, relative to the
// segment's base.
type OffsetEntry struct{ Rel, Pos int32 }

// TimeEntry is an entry of the time index: Timestamp is the greatest so far, and first appears in the batch that
// ends with the relative offset Rel.
type TimeEntry struct {
	Timestamp int64
	Rel       int32
}

// ReadOffsetEntries reads n entries of an offset index, starting at entry i.
func ReadOffsetEntries(f io.ReaderAt, i, n int) ([]OffsetEntry, error) {
	p := make([]byte, n*OffsetEntrySize)
	if err := ReadFull(f, p, int64(i)*OffsetEntrySize); err != nil {
		return nil, err
	}
	return DecodeOffsetEntries(p), nil
}

// ReadTimeEntries reads n entries of a time index, starting at entry i.
func ReadTimeEntries(f io.ReaderAt, i, n int) ([]TimeEntry, error) {
	p := make([]byte, n*TimeEntrySize)
	if err := ReadFull(f, p, int64(i)*TimeEntrySize); err != nil {
		return nil, err
	}
	return DecodeTimeEntries(p), nil
}

// DecodeOffsetEntries decodes an offset index. It ignores an incomplete last entry.
func DecodeOffsetEntries(p []byte) []OffsetEntry {
	entries := make([]OffsetEntry, len(p)/OffsetEntrySize)
	for i := range entries {
		e := p[i*OffsetEntrySize:]
		entries[i] = OffsetEntry{Rel: int32(binary.BigEndian.Uint32(e)), Pos: int32(binary.BigEndian.Uint32(e[4:]))}
	}
	return entries
}

// EncodeOffsetEntries is the inverse of DecodeOffsetEntries.
func EncodeOffsetEntries(entries []OffsetEntry) []byte {
	p := make([]byte, 0, len(entries)*OffsetEntrySize)
	for _, e := range entries {
		p = binary.BigEndian.AppendUint32(p, uint32(e.Rel))
		p = binary.BigEndian.AppendUint32(p, uint32(e.Pos))
	}
	return p
}

// DecodeTimeEntries decodes a time index. It ignores an incomplete last entry.
func DecodeTimeEntries(p []byte) []TimeEntry {
	entries := make([]TimeEntry, len(p)/TimeEntrySize)
	for i := range entries {
		e := p[i*TimeEntrySize:]
		entries[i] = TimeEntry{Timestamp: int64(binary.BigEndian.Uint64(e)), Rel: int32(binary.BigEndian.Uint32(e[8:]))}
	}
	return entries
}

// EncodeTimeEntries is the inverse of DecodeTimeEntries.
func EncodeTimeEntries(entries []TimeEntry) []byte {
	p := make([]byte, 0, len(entries)*TimeEntrySize)
	for _, e := range entries {
		p = binary.BigEndian.AppendUint64(p, uint64(e.Timestamp))
		p = binary.BigEndian.AppendUint32(p, uint32(e.Rel))
	}
	return p
}

// CheckOffsetEntries returns an error unless the entries increase in both fields and stay below rel and pos.
func CheckOffsetEntries(entries []OffsetEntry, rel, pos int64) error {
	last := OffsetEntry{Rel: -1, Pos: -1}
	for i, e := range entries {
		if e.Rel <= last.Rel || e.Pos <= last.Pos || int64(e.Rel) >= rel || int64(e.Pos) >= pos {
			return fmt.Errorf("invalid entry %d (offset +%d at position %d) after (+%d at %d); the limits are +%d and %d", i, e.Rel, e.Pos, last.Rel, last.Pos, rel, pos)
		}
		last = e
	}
	return nil
}

// CheckTimeEntries returns an error unless the entries increase in both fields and stay below rel.
func CheckTimeEntries(entries []TimeEntry, rel int64) error {
	last := TimeEntry{Timestamp: -1, Rel: -1}
	for i, e := range entries {
		if e.Timestamp <= last.Timestamp || e.Rel <= last.Rel || int64(e.Rel) >= rel {
			return fmt.Errorf("invalid entry %d (timestamp %d at offset +%d) after (%d at +%d); the limit is +%d", i, e.Timestamp, e.Rel, last.Timestamp, last.Rel, rel)
		}
		last = e
	}
	return nil
}
