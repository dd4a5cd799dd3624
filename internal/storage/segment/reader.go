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

// errDiscontinuous ends a search of headers that do not continue each other.
var errDiscontinuous = fmt.Errorf("%w: the offsets of adjacent batches are not consecutive", record.ErrCorrupt)

// Find returns the first batch that ends at or above offset, and a Scanner of the headers that follow it, which
// the caller closes. It starts at the hint, and skips corrupt data below offset. sparse allows offset gaps.
//
// It normally reads only headers. If they do not continue each other up to the batch after the result, one of them
// is corrupt and may point to the wrong batch, so Find repeats the search with a Verifier.
func (r Reader) Find(offset int64, hint Hint, sparse bool) (*Scanner, Found, error) {
	var found Found
	start := boundary{offset: r.Base}
	s := NewScanner(r.File, int64(hint.Pos), r.Size, Headers)
	s.Narrow(hint.Gap)
	if hint.Indexed {
		if b, err := s.Next(); err == nil && b.Header.LastOffset() == r.Base+int64(hint.Rel) {
			start = boundary{pos: b.Pos, offset: b.Header.BaseOffset()}
		} else {
			found.WrongHint = true
		}
	}
	err := found.byHeaders(s, start, offset, sparse)
	if IsCorrupt(err) {
		err = found.byChecksums(r.Verify(Expected{End: NoEnd, Sparse: sparse}), start, offset)
	}
	if err == nil {
		after := found.After
		s.Pos = found.Pos
		found.Batch, err = s.Next()
		found.After = after
	}
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %d", ErrMissing, offset)
	}
	if err != nil {
		s.Close()
		return nil, found, err
	}
	return s, found, nil
}

// Check verifies the checksum of the batch at pos, in a file of the given size.
func Check(file io.ReaderAt, pos, size int64) error {
	s := NewScanner(file, pos, size, Checksums)
	defer s.Close()
	s.ahead = pos
	_, err := s.Next()
	return err
}

// boundary is a position between two batches, and the lowest offset that may follow it.
type boundary struct{ pos, offset int64 }

// byHeaders sets Pos, After and, if it succeeds, Walked.
func (f *Found) byHeaders(s *Scanner, start boundary, offset int64, sparse bool) error {
	s.Pos, f.After = start.pos, start.offset
	for previous := start.pos; ; {
		f.Pos = s.Pos
		b, err := s.Next()
		if err != nil {
			return err
		}
		header := frameOf(b.Pos, b.Header)
		if !header.continues(f.After, sparse) {
			return errDiscontinuous
		}
		if header.next <= offset {
			previous, f.After = b.Pos, header.next
			continue
		}
		if next, ok := s.frameAt(b.End()); b.End() < s.end && !(ok && next.continues(header.next, sparse)) {
			return errDiscontinuous
		}
		if header.base > offset && previous < b.Pos { // a corrupt length or last offset can look like a gap
			if err := Check(s.file, previous, s.end); err != nil {
				return err
			}
		}
		f.Walked = previous - start.pos
		return nil
	}
}

// byChecksums sets Pos and After, and closes v.
func (f *Found) byChecksums(v *Verifier, start boundary, offset int64) error {
	defer v.Close()
	for v.MoveTo(start.pos, start.offset); ; {
		f.Pos, f.After = v.Pos(), v.Offset()
		_, err := v.Next()
		bad, corrupt := errors.AsType[*RangeError](err)
		switch {
		case corrupt && offset < bad.To:
			return bad.Err
		case !corrupt && (err != nil || offset < v.Offset()):
			return err
		}
	}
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
