// Package txnindex keeps the aborted transactions of a segment, which read_committed consumers need in order to
// skip their records. docs/development/formats/transaction-index.md describes the files.
//
// A .txnindex file has Kafka's format, which has no checksum, and a segment without aborted transactions has no
// file. A Checkpoint supplies what is needed to detect a missing, corrupt or stale file. An Index keeps only a
// summary of each block of entries in memory, and verifies every block that it reads.
//
// The package starts no goroutines. An Index has one mutex, which is never held across I/O.
package txnindex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// EntrySize is the size of an entry in a file.
const EntrySize = 34

const entryVersion = 0

// ErrInvalid means that a file does not have the expected content, and must be rebuilt from the log.
var ErrInvalid = errors.New("invalid transaction index")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Entry is an aborted transaction. It belongs to the segment that contains its marker.
type Entry struct {
	ProducerID  int64
	First, Last int64 // the offsets of its first record and of its marker
	Stable      int64 // all transactions that start below this offset had ended at the marker
}

// Encode appends entries to dst in the format of the file.
func Encode(dst []byte, entries []Entry) []byte {
	be := binary.BigEndian
	for _, e := range entries {
		dst = be.AppendUint16(dst, entryVersion)
		dst = be.AppendUint64(dst, uint64(e.ProducerID))
		dst = be.AppendUint64(dst, uint64(e.First))
		dst = be.AppendUint64(dst, uint64(e.Last))
		dst = be.AppendUint64(dst, uint64(e.Stable))
	}
	return dst
}

// Decode returns the entries in p. With an error it returns those before the invalid one.
func Decode(p []byte) ([]Entry, error) {
	be := binary.BigEndian
	entries := make([]Entry, 0, len(p)/EntrySize)
	for ; len(p) >= EntrySize; p = p[EntrySize:] {
		e := Entry{ProducerID: int64(be.Uint64(p[2:])), First: int64(be.Uint64(p[10:])), Last: int64(be.Uint64(p[18:])), Stable: int64(be.Uint64(p[26:]))}
		switch n, version := len(entries), int16(be.Uint16(p)); {
		case version != entryVersion:
			return entries, fmt.Errorf("%w: unsupported entry version %d", ErrInvalid, version)
		case e.First < 0 || e.First > e.Last:
			return entries, fmt.Errorf("%w: a transaction starts at offset %d and ends at %d", ErrInvalid, e.First, e.Last)
		case n > 0 && e.Last <= entries[n-1].Last:
			return entries, fmt.Errorf("%w: offset %d follows offset %d", ErrInvalid, e.Last, entries[n-1].Last)
		}
		entries = append(entries, e)
	}
	if len(p) > 0 {
		return entries, fmt.Errorf("%w: the file ends inside an entry", ErrInvalid)
	}
	return entries, nil
}
