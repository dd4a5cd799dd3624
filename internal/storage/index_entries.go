package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Sizes of the entries of the two indexes; docs/reference/formats/indexes.md has the diagrams.
const (
	offsetEntrySize = 8
	timeEntrySize   = 12
)

// offsetEntry is an entry of the offset index: the batch at position pos ends with offset rel, counted from the segment's base.
type offsetEntry struct{ rel, pos int32 }

// timeEntry is an entry of the time index: ts is the greatest timestamp so far, and the batch that ends with offset rel is the first to have it.
type timeEntry struct {
	ts  int64
	rel int32
}

// readOffsetEntries reads n entries of an offset index from the i-th on.
func readOffsetEntries(f io.ReaderAt, i, n int) ([]offsetEntry, error) {
	p := make([]byte, n*offsetEntrySize)
	if err := readFull(f, p, int64(i)*offsetEntrySize); err != nil {
		return nil, err
	}
	return decodeOffsetEntries(p), nil
}

// readTimeEntries reads n entries of a time index from the i-th on.
func readTimeEntries(f io.ReaderAt, i, n int) ([]timeEntry, error) {
	p := make([]byte, n*timeEntrySize)
	if err := readFull(f, p, int64(i)*timeEntrySize); err != nil {
		return nil, err
	}
	return decodeTimeEntries(p), nil
}

// readFull reads len(p) bytes at off; io.ErrUnexpectedEOF if there are fewer.
func readFull(f io.ReaderAt, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	switch {
	case n == len(p):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	default:
		return err
	}
}

func decodeOffsetEntries(p []byte) []offsetEntry {
	entries := make([]offsetEntry, len(p)/offsetEntrySize)
	for i := range entries {
		e := p[i*offsetEntrySize:]
		entries[i] = offsetEntry{rel: int32(binary.BigEndian.Uint32(e)), pos: int32(binary.BigEndian.Uint32(e[4:]))}
	}
	return entries
}

func encodeOffsetEntries(entries []offsetEntry) []byte {
	p := make([]byte, 0, len(entries)*offsetEntrySize)
	for _, e := range entries {
		p = binary.BigEndian.AppendUint32(p, uint32(e.rel))
		p = binary.BigEndian.AppendUint32(p, uint32(e.pos))
	}
	return p
}

func decodeTimeEntries(p []byte) []timeEntry {
	entries := make([]timeEntry, len(p)/timeEntrySize)
	for i := range entries {
		e := p[i*timeEntrySize:]
		entries[i] = timeEntry{ts: int64(binary.BigEndian.Uint64(e)), rel: int32(binary.BigEndian.Uint32(e[8:]))}
	}
	return entries
}

func encodeTimeEntries(entries []timeEntry) []byte {
	p := make([]byte, 0, len(entries)*timeEntrySize)
	for _, e := range entries {
		p = binary.BigEndian.AppendUint64(p, uint64(e.ts))
		p = binary.BigEndian.AppendUint32(p, uint32(e.rel))
	}
	return p
}

// checkOffsetEntries returns an error if entries are not those of an index: they must rise in both columns and lie below pos
// and rel.
func checkOffsetEntries(entries []offsetEntry, rel, pos int64) error {
	last := offsetEntry{rel: -1, pos: -1}
	for i, e := range entries {
		if e.rel <= last.rel || e.pos <= last.pos || int64(e.rel) >= rel || int64(e.pos) >= pos {
			return fmt.Errorf("invalid entry %d (offset +%d at position %d) after (+%d at %d); the limits are +%d and %d", i, e.rel, e.pos, last.rel, last.pos, rel, pos)
		}
		last = e
	}
	return nil
}

// checkTimeEntries is the same for a time index.
func checkTimeEntries(entries []timeEntry, rel int64) error {
	last := timeEntry{ts: -1, rel: -1}
	for i, e := range entries {
		if e.ts <= last.ts || e.rel <= last.rel || int64(e.rel) >= rel {
			return fmt.Errorf("invalid entry %d (timestamp %d at offset +%d) after (%d at +%d); the limit is +%d", i, e.ts, e.rel, last.ts, last.rel, rel)
		}
		last = e
	}
	return nil
}

// writeEntries writes encoded entries of an index file at entry n, cuts off the rest of the file, and syncs it if sync is set.
func writeEntries(fsys vfs.FS, name string, p []byte, n int, size int, sync bool) error {
	if len(p) == 0 && n == 0 {
		if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	f, err := vfs.OpenOrCreate(fsys, name)
	if err != nil {
		return err
	}
	defer f.Close()
	at := int64(n) * int64(size)
	if len(p) > 0 {
		if _, err := f.WriteAt(p, at); err != nil {
			return err
		}
	}
	if have, err := f.Size(); err != nil {
		return err
	} else if want := at + int64(len(p)); have > want {
		if err := f.Truncate(want); err != nil {
			return err
		}
	}
	if sync {
		return f.Datasync()
	}
	return nil
}
