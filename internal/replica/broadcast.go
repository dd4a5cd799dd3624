package replica

import "sync/atomic"

// broadcast wakes all goroutines that wait for a change. The zero value is ready for use.
type broadcast struct{ next atomic.Pointer[chan struct{}] }

// changed returns a channel that the next signal closes.
func (b *broadcast) changed() <-chan struct{} {
	for {
		if c := b.next.Load(); c != nil {
			return *c
		}
		c := make(chan struct{})
		if b.next.CompareAndSwap(nil, &c) {
			return c
		}
	}
}

// signal wakes the goroutines that wait on a channel from changed. It is cheap if no goroutine is waiting.
func (b *broadcast) signal() {
	if b.next.Load() == nil {
		return
	}
	if c := b.next.Swap(nil); c != nil {
		close(*c)
	}
}
