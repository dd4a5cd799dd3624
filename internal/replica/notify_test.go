package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// slowReader is woken when its gate is open.
type slowReader struct {
	gate  <-chan struct{}
	woken *atomic.Int32
}

func (*slowReader) Moved(*Subscription, int64) bool { return true }

func (r *slowReader) Wake() {
	<-r.gate
	r.woken.Add(1)
}

func TestSendDoesNotWaitForManyReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers = 1000
		open, shut := make(chan struct{}), make(chan struct{})
		close(open)
		var woken atomic.Int32
		var n Notifications
		for range maxInlineWakes {
			n.addReader(&slowReader{gate: open, woken: &woken})
		}
		for range readers - maxInlineWakes {
			n.addReader(&slowReader{gate: shut, woken: &woken})
		}
		n.Send()
		if got := woken.Load(); got != maxInlineWakes {
			t.Errorf("Send has woken %d readers itself, want %d", got, maxInlineWakes)
		}
		close(shut)
		synctest.Wait()
		if got := woken.Load(); got != readers {
			t.Errorf("%d readers were woken, want %d", got, readers)
		}
	})
}
