package storage

import "fmt"

// Lender owns a file of batches outside any log, such as one in the cache of remote records.
type Lender interface {
	// Release ends the loan. It must not block.
	Release()
	// Discard reports that the file is unreadable.
	Discard()
}

// loan wraps a Lender, so that a Slice holds one pointer instead of a two-word interface. Every fetch copies
// its Slices, so their size matters.
type loan struct{ Lender }

// Borrowed returns a slice with the exported fields of s, whose file belongs to a lender.
func (s Slice) Borrowed(from Lender) Slice {
	return Slice{File: s.File, Off: s.Off, Len: s.Len, Next: s.Next, loan: &loan{from}}
}

// unreadable reports a failed read to the owner of the file, and returns the error for the reader.
func (s Slice) unreadable(err error) error {
	if s.loan != nil {
		s.loan.Discard()
		return fmt.Errorf("%w: read %s: %w", ErrStorage, s.File.Name(), err)
	}
	l := s.segment.log
	err = l.readFailed(s.File.Name(), err)
	l.cannotRead(s.from, s.Len, err)
	return err
}
