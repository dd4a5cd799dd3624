package replication

import (
	"context"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// bufferStep is the unit of buffer sizes. Rounding lets buffers be reused.
	bufferStep = 64 << 10
	// roomy is the size up to which a buffer may be much larger than its records.
	roomy = 4 << 20
	// leastShare is the minimum fetch size of a stream, however many streams there are.
	leastShare = 256 << 10
)

// buffers holds the records that were received from leaders but not appended yet. Buffers in use are charged to
// the account. Free buffers are kept only while they fit in the rest of it.
type buffers struct {
	account *memory.Account

	mu     sync.Mutex
	free   [][]byte // most recently used last
	unused int      // the fewest free buffers since the last trim
}

func newBuffers(limit int64) *buffers {
	b := &buffers{account: memory.New(limit)}
	b.account.OnShort(b.fit)
	return b
}

// get returns a buffer of n bytes, and waits until the account has the memory. A buffer larger than the whole
// account is granted exclusively.
//
// Within the stream's share of the account, the capacity may be much larger than n. Responses of all sizes then
// reuse the same memory, which stays in the CPU cache.
func (b *buffers) get(ctx context.Context, n, share int) ([]byte, error) {
	room := min(share, roomy)
	p := b.reuse(n, max(2*n, room, bufferStep))
	size := cap(p)
	if p == nil {
		size = (max(n, min(2*n, room)) + bufferStep - 1) / bufferStep * bufferStep
	}
	if err := b.account.Take(ctx, int64(size), 0, memory.Small); err != nil {
		return nil, err
	}
	if p == nil {
		p = make([]byte, size)
	}
	return p[:n], nil
}

// reuse removes and returns the most recently used free buffer with a capacity between least and most, or nil.
func (b *buffers) reuse(least, most int) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, p := range slices.Backward(b.free) {
		if cap(p) >= least && cap(p) <= most {
			b.free = slices.Delete(b.free, i, i+1)
			b.unused = min(b.unused, len(b.free))
			b.account.Keep(-int64(cap(p)))
			return p
		}
	}
	return nil
}

// put returns a buffer to the free list. It ignores nil.
func (b *buffers) put(p []byte) {
	if cap(p) == 0 {
		return
	}
	b.mu.Lock()
	b.free = append(b.free, p)
	b.account.Keep(int64(cap(p)))
	b.mu.Unlock()
	b.account.Give(int64(cap(p)))
	if b.account.Over() > 0 {
		b.fit()
	}
}

// fit drops free buffers, least recently used first, until the rest fits in the account together with those in
// use.
func (b *buffers) fit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for n < len(b.free) && b.account.Over() > 0 {
		b.account.Keep(-int64(cap(b.free[n])))
		n++
	}
	b.free = slices.Delete(b.free, 0, n)
	b.unused = min(b.unused, len(b.free))
}

// trim drops the buffers that were not needed since the last trim.
func (b *buffers) trim() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.free[:b.unused] {
		b.account.Keep(-int64(cap(p)))
	}
	b.free = slices.Delete(b.free, 0, b.unused)
	b.unused = len(b.free)
}
