// Package tailcache keeps the most recent small appends of many files in one ring buffer, so that readers at the
// end of a file need no system call.
//
// Each append is a chunk that links to the previous chunk of its file. A file therefore needs only a Ref to its
// last chunk, and eviction needs no bookkeeping: a chunk is gone when the ring has wrapped around to it.
package tailcache

import (
	"encoding/binary"
	"sync"
)

const (
	// headerSize is the size of a chunk's header: the previous chunk, the file position and the length.
	headerSize = 8 + 8 + 4
	// maxSkipped is how many newer chunks a read may pass. Beyond that, reading the file is cheaper.
	maxSkipped = 64
)

// Ref identifies a chunk and, through it, the chunks before it. The zero Ref identifies none.
type Ref int64

// Cache is the ring buffer. It is safe for concurrent use, and allocates its memory at the first Add.
type Cache struct {
	size int64

	mu   sync.RWMutex
	ring []byte
	next int64 // the Ref of the next chunk; it only grows
}

// New returns a cache of size bytes.
func New(size int64) *Cache { return &Cache{size: size, next: 1} }

// Add stores bufs, which were written at position pos of a file. The chunk previous must end at pos, or be zero.
// Add returns zero if the data is too large.
func (c *Cache) Add(previous Ref, pos int64, bufs [][]byte) Ref {
	n := int64(headerSize)
	for _, b := range bufs {
		n += int64(len(b))
	}
	if n > c.size {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ring == nil {
		c.ring = make([]byte, c.size)
	}
	if left := c.size - c.next%c.size; left < n {
		c.next += left // a chunk does not wrap
	}
	ref, chunk := Ref(c.next), c.ring[c.next%c.size:][:0]
	chunk = binary.NativeEndian.AppendUint64(chunk, uint64(previous))
	chunk = binary.NativeEndian.AppendUint64(chunk, uint64(pos))
	chunk = binary.NativeEndian.AppendUint32(chunk, uint32(n-headerSize))
	for _, b := range bufs {
		chunk = append(chunk, b...)
	}
	c.next += n
	return ref
}

// Read fills p from position pos of a file. last identifies the file's newest chunk. It reports whether all of
// p was cached.
func (c *Cache) Read(last Ref, p []byte, pos int64) bool {
	if last == 0 {
		return false
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	for skipped := 0; last != 0 && int64(last) >= c.next-c.size && skipped <= maxSkipped; {
		chunk := c.ring[int64(last)%c.size:]
		last = Ref(binary.NativeEndian.Uint64(chunk))
		at := int64(binary.NativeEndian.Uint64(chunk[8:])) - pos // relative to p
		data := chunk[headerSize:][:binary.NativeEndian.Uint32(chunk[16:])]
		switch {
		case at >= int64(len(p)):
			skipped++
		case at+int64(len(data)) < int64(len(p)):
			return false
		case at <= 0:
			copy(p, data[-at:])
			return true
		default:
			copy(p[at:], data)
			p = p[:at]
		}
	}
	return false
}
