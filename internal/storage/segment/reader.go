// Package segment reads log segments and their offset and time indexes in Kafka's format. It needs only an
// io.ReaderAt, so the bytes can be in a file, in memory or in an object store.
//
// A Reader finds the batch at an offset, and a Scanner iterates over batches. The package opens no files and
// starts no goroutines. docs/development/formats describes the formats.
package segment

import (
	"errors"
	"fmt"
	"io"

	"github.com/chronik-stream/chronik/internal/record"
)

var (
	// ErrTorn means that the file ends inside a batch.
	ErrTorn = errors.New("the file ends inside a batch")
	// ErrMissing means that the file ends before an offset that it should contain.
	ErrMissing = errors.New("the file ends before offset")
)

// IsCorrupt reports whether an error describes the content of a file, rather than a failure to read it.
func IsCorrupt(err error) bool {
	return errors.Is(err, ErrTorn) || errors.Is(err, ErrMissing) || errors.Is(err, record.ErrCorrupt) || errors.Is(err, record.ErrUnsupportedMagic)
}

// Reader is a read-only segment. It is safe for concurrent use.
type Reader struct {
	Base int64 // the offset in the segment's name
	File io.ReaderAt
	Size int64 // later bytes are ignored, so the file may be growing
}

// Found is the result of a search.
type Found struct {
	// Batch is the batch found. After an error, its Pos and After locate the unreadable data.
	Batch
	// WrongHint reports that the index entry did not match the data, so the search started at position 0.
	WrongHint bool
	// Walked is the distance that the search covered, without its last two batches, or 0 if it skipped corrupt
	// data. With a complete index, it is at most the index interval.
	Walked int64
}

// Find returns the first batch that ends at or above offset, and a Scanner of the headers that follow it, which
// the caller closes. It starts at the hint, and skips corrupt data below offset.
func (r Reader) Find(offset int64, hint Hint) (*Scanner, Found, error) {
	var found Found
	start := int64(hint.Pos)
	s := NewScanner(r.File, start, r.Size, Headers)
	s.Narrow(hint.Gap)
	b, err := s.Next()
	if hint.Indexed && (err != nil || b.Header.LastOffset() != r.Base+int64(hint.Rel)) {
		found.WrongHint = true
		start, s.Pos = 0, 0
		b, err = s.Next()
	}
	expected, previousSize, skipped := r.Base, int64(0), false
	for ; ; b, err = s.Next() {
		if err == nil && b.Header.LastOffset() < offset {
			expected, previousSize = b.NextOffset(), b.Size
			continue
		}
		if err == nil || offset <= expected || !s.SkipCorrupt(err, expected, offset) {
			break
		}
		skipped = true
	}
	found.Batch = b
	found.After = expected
	if !skipped {
		found.Walked = s.Pos - start - b.Size - previousSize
	}
	if err != nil {
		found.Pos = s.Pos
		s.Close()
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: %d", ErrMissing, offset)
		}
		return nil, found, err
	}
	return s, found, nil
}

// ReadFull reads len(p) bytes at pos. It returns io.ErrUnexpectedEOF if the file has fewer.
func ReadFull(f io.ReaderAt, p []byte, pos int64) error {
	n, err := f.ReadAt(p, pos)
	switch {
	case n == len(p):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return io.ErrUnexpectedEOF
	default:
		return err
	}
}
