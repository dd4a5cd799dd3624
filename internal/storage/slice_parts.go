package storage

import (
	"iter"

	"github.com/chronik-stream/chronik/internal/record"
)

// headerWindow is how much Headers reads at a time, so that small batches share a read.
const headerWindow = 4 << 10

// Headers yields the header of each batch with its position in the slice. A header is valid only until the next one.
// The sequence ends early at a batch that is unreadable or has an invalid length; a read of the slice reports that.
func (s Slice) Headers() iter.Seq2[int, record.Batch] {
	return func(yield func(int, record.Batch) bool) {
		buffer := make([]byte, min(headerWindow, s.Len))
		var window []byte // the bytes from at on
		for at := 0; s.Len-at >= record.HeaderSize; {
			if len(window) < record.HeaderSize {
				rest := s
				rest.Off, window = s.Off+int64(at), buffer[:min(len(buffer), s.Len-at)]
				if rest.readStart(window) != nil {
					return
				}
			}
			header := record.Batch(window[:record.HeaderSize])
			n := header.Length()
			if n < record.HeaderSize || n > s.Len-at || !yield(at, header) {
				return
			}
			at, window = at+n, window[min(n, len(window)):]
		}
	}
}

// Part returns the batches between two positions of a slice from Log.Read. It must be released separately. Its Next
// field is unchanged.
func (s Slice) Part(from, to int) Slice {
	s.handle.refs.Add(1)
	s.Off, s.Len = s.Off+int64(from), to-from
	return s
}
