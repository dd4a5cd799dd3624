package listener

import (
	"context"
	"math/bits"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// readBuffer is the minimum size of a read buffer. With 16 KiB, a request costs 50% more.
	readBuffer = 256 << 10
	// classes is the number of size classes. Each is twice as large as the previous one, up to the protocol's
	// largest frame.
	classes = 15
)

// pool holds a listener's read buffers, in one stack per size class, so that the most recently used buffer is
// reused first. Buffers in use are charged to the account for client memory. Free buffers are kept only while
// they fit in the rest of it.
type pool struct {
	account *memory.Account

	mu   sync.Mutex
	free [classes][][]byte
	low  [classes]int // the fewest free buffers since the last trim
}

func newPool(a *memory.Account) *pool {
	p := &pool{account: a}
	a.OnShort(p.fit)
	return p
}

// sizeClass returns the class of buffers that hold n bytes, -1 if none is large enough.
func sizeClass(n int) int {
	if n <= readBuffer {
		return 0
	}
	k := bits.Len(uint(n-1)) - bits.Len(uint(readBuffer-1))
	if k >= classes {
		return -1
	}
	return k
}

// get returns a buffer of size class k, or nil if the account lacks the memory or another request has long been
// waiting for some. own is the memory that the caller holds and will release in exchange.
func (p *pool) get(k, own int, c memory.Class) []byte {
	if !p.account.TryPass(readBuffer<<k, int64(own), c) {
		return nil
	}
	return p.buffer(k)
}

// wait is get, but waits until the account has the memory. It returns the cause of ctx if that ends first.
func (p *pool) wait(ctx context.Context, k, own int, c memory.Class) ([]byte, error) {
	if err := p.account.Take(ctx, readBuffer<<k, int64(own), c); err != nil {
		return nil, err
	}
	return p.buffer(k), nil
}

// buffer returns a buffer of size class k, for which the memory has been taken.
func (p *pool) buffer(k int) []byte {
	p.mu.Lock()
	if l := len(p.free[k]); l > 0 {
		b := p.free[k][l-1]
		p.popLocked(k)
		p.mu.Unlock()
		return b
	}
	p.mu.Unlock()
	return make([]byte, readBuffer<<k)
}

// popLocked removes the buffer used last from the stack of size class k.
func (p *pool) popLocked(k int) {
	l := len(p.free[k])
	p.free[k][l-1] = nil
	p.free[k] = p.free[k][:l-1]
	p.low[k] = min(p.low[k], l-1)
	p.account.Keep(-(readBuffer << k))
}

// put returns a buffer that was charged as c. It pushes the buffer before it releases the memory, so that the
// connection that gets the memory finds the buffer.
func (p *pool) put(b []byte, c memory.Class) {
	n := int64(cap(b))
	k := sizeClass(cap(b))
	p.mu.Lock()
	p.free[k] = append(p.free[k], b[:cap(b)])
	p.account.Keep(n)
	p.mu.Unlock()
	if c == memory.First {
		p.account.GiveFirst(n)
	} else {
		p.account.Give(n)
	}
	// Allow a sixteenth above the limit: connections that were granted memory may not have taken their buffers
	// yet.
	if p.account.Over() > p.account.Limit()/16 {
		p.fit()
	}
}

// fit drops free buffers, largest first, until the rest fits in the account together with the memory in use.
// Small buffers stay as far as the account guarantees memory for them.
func (p *pool) fit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k := classes - 1; k >= 0; k-- {
		for len(p.free[k]) > 0 && p.account.Over() > 0 && (k > 0 || !p.account.Assured(int64(len(p.free[0])*readBuffer))) {
			p.popLocked(k)
		}
	}
}

// trim drops the buffers that were not needed since the last trim, but only half of those in the smallest
// class.
func (p *pool) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k := range p.free {
		drop := p.low[k]
		if k == 0 {
			drop /= 2
		}
		for range drop {
			p.popLocked(k)
		}
		p.low[k] = len(p.free[k])
	}
}
