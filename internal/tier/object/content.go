package object

import (
	"cmp"
	"fmt"
	"io"
	"sort"
	"sync"
)

// Content returns the object for an upload: the batches that were added, which it reads again from their source, and
// the footer. A read fails if the batches have changed since, so that a fault of the disk never reaches the store.
// Sequential reads need one read of the source for each chunk.
func (b *Builder) Content(batches io.ReaderAt, footer []byte) *io.SectionReader {
	c := &content{batches: batches, chunks: b.index.Chunks, size: b.index.Size, footer: footer}
	return io.NewSectionReader(c, 0, c.size+int64(len(footer)))
}

type content struct {
	batches io.ReaderAt
	chunks  []Chunk
	size    int64 // of the batches
	footer  []byte

	mu       sync.Mutex
	verified []byte // the chunk that was read last
	pos      int64  // of that chunk
}

// ReadAt implements io.ReaderAt for a range within the object.
func (c *content) ReadAt(p []byte, pos int64) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) && pos < c.size {
		if pos < c.pos || pos >= c.pos+int64(len(c.verified)) {
			if err := c.load(pos); err != nil {
				return n, err
			}
		}
		copied := copy(p[n:], c.verified[pos-c.pos:])
		n, pos = n+copied, pos+int64(copied)
	}
	if pos >= c.size {
		c.verified = nil // an upload may have thousands of these readers
		n += copy(p[n:], c.footer[pos-c.size:])
	}
	return n, nil
}

// load reads and verifies the chunk at a position.
func (c *content) load(pos int64) error {
	chunk := c.chunks[sort.Search(len(c.chunks), func(i int) bool { return c.chunks[i].Pos > pos })-1]
	buffer := c.verified[:0]
	if c.verified = buffer; int64(cap(buffer)) < chunk.Size {
		buffer = make([]byte, chunk.Size)
	}
	buffer = buffer[:chunk.Size]
	if n, err := c.batches.ReadAt(buffer, chunk.Pos); n < len(buffer) {
		if err == io.EOF {
			err = nil
		}
		return cmp.Or(err, io.ErrUnexpectedEOF)
	}
	if Checksum(0, buffer) != chunk.CRC {
		return fmt.Errorf("the records at offsets %d to %d changed on disk during their upload", chunk.Base, chunk.End-1)
	}
	c.verified, c.pos = buffer, chunk.Pos
	return nil
}
