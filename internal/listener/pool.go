package listener

import (
	"context"
	"math/bits"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

const (
	// readBuffer is the least size of a read buffer. With 16 KiB a request costs half as much again.
	readBuffer = 256 << 10
	// classes is the number of size classes. Buffers of a class are twice as large as those of the class before: up to what
	// the longest frame of the protocol takes.
	classes = 15
)

// pool holds the read buffers of a listener, in one stack for each size class, so that the buffer used last is taken first.
// Buffers that connections hold are taken from the account of all memory for clients. Free buffers fill no more than the
// part of the account that is not taken.
type pool struct {
	account *memory.Account

	mu   sync.Mutex
	free [classes][][]byte
	low  [classes]int // the fewest free buffers there were since the last trim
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

// get returns a buffer of size class k, nil if the account has no memory for it or somebody has waited long for some. own is how much the caller
// holds and gives back for it.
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

// put takes back a buffer that was taken as c. The buffer is in its stack before its memory is given back, so that the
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
	// A sixteenth more than the account is allowed: connections that were given the memory may not have taken their buffers yet.
	if p.account.Over() > p.account.Limit()/16 {
		p.fit()
	}
}

// fit drops free buffers, the largest first, until the rest fits into the account beside what is taken. Small buffers stay
// as far as the account assures memory for them.
func (p *pool) fit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k := classes - 1; k >= 0; k-- {
		for len(p.free[k]) > 0 && p.account.Over() > 0 && (k > 0 || !p.account.Assured(int64(len(p.free[0])*readBuffer))) {
			p.popLocked(k)
		}
	}
}

// trim drops the buffers that were not needed since the last trim, of the smallest class half of them.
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
