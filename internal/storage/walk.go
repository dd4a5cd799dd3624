package storage

import (
	"errors"
	"fmt"
	"io"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// walk visits the segment's batches that overlap the offset range [from, to). It reads only their headers, but
// verifies a batch whose length or last offset could hide others.
func (s *logSegment) walk(from, to int64, visit func(*segment.Batch, *segment.Scanner) error) error {
	s.mu.Lock()
	size, end, view := s.size, s.end, s.index.view()
	s.mu.Unlock()
	if from >= end || to <= s.base || size == 0 && end <= max(s.base, s.log.LocalStart()) {
		return nil
	}
	h, err := s.acquire()
	if err != nil {
		return s.openFailed(err)
	}
	defer h.release()
	w, b, err := s.seek(h, view, size, max(from, s.base))
	if err != nil {
		return err
	}
	defer w.Close()
	next, previous := max(from, s.base), mark{}
	for first := true; err == nil; b, err = w.Next() {
		base := b.Header.BaseOffset()
		if base < next && !first || b.NextOffset() > end {
			return s.dataError(b.Pos, next, fmt.Errorf("%w: base offset %d, expected %d", record.ErrCorrupt, base, next))
		}
		if next >= to && !first {
			return nil
		}
		gap := base > next
		if gap && !first {
			err = s.verifyAt(h, previous, size)
		}
		// Read the header first, because visit may overwrite the scanner's buffer.
		first, next, previous = false, b.NextOffset(), mark{offset: base, pos: b.Pos}
		if err == nil && next >= to && base+1 < to && next-base != int64(b.Header.Count()) {
			err = s.verifyAt(h, previous, size)
		}
		if err != nil {
			return err
		}
		if base < to {
			if err := visit(&b, w); err != nil {
				return err
			}
		}
		// No checksum covers a base offset, so only the following batch tells a gap from corruption that would end the walk early.
		if next >= to && !gap {
			return nil
		}
	}
	if errors.Is(err, io.EOF) && max(next, s.log.LocalStart()) < end {
		err = fmt.Errorf("%w %d", segment.ErrMissing, next)
	}
	if !errors.Is(err, io.EOF) {
		return s.dataError(w.Pos, next, err)
	}
	return nil
}

// verifyAt verifies the checksum of the batch at a mark.
func (s *logSegment) verifyAt(f io.ReaderAt, at mark, size int64) error {
	if err := segment.Check(f, at.pos, size); err != nil {
		return s.dataError(at.pos, at.offset, err)
	}
	return nil
}
