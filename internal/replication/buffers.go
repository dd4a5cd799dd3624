package replication

import (
	"context"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// bufferStep is what the sizes of buffers are multiples of, so that they can be used again.
	bufferStep = 64 << 10
	// roomy is up to what size a buffer may be larger than its records need.
	roomy = 4 << 20
	// leastShare is the least that a stream asks for at a time, however many there are.
	leastShare = 256 << 10
)

// buffers holds the records that have come from leaders and are not in the logs yet. What is in use is taken from the account; what is kept to be
// used again fills no more than the rest of it.
type buffers struct {
	account *memory.Account

	mu     sync.Mutex
	free   [][]byte // the one used last is the last
	unused int      // the fewest there were since the last trim
}

func newBuffers(limit int64) *buffers {
	b := &buffers{account: memory.New(limit)}
	b.account.OnShort(b.fit)
	return b
}

// get returns a buffer of n bytes. It waits until the account has them; a buffer that is larger than the account gets it for itself.
//
// Within the stream's share of the account the buffer may be much larger than n. Then answers of all sizes go through the same memory, which stays in
// the processor's cache.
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

// reuse takes out the free buffer that was used last and holds between least and most bytes.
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

// put takes a buffer back; nil is none.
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

// fit drops free buffers, the longest unused ones first, until the rest fits into the account beside what is in use.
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
