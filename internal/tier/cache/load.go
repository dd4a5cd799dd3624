package cache

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	retryAfter = time.Second
	// maxLoads bounds the goroutines of a cache while the store hangs.
	maxLoads = 4096
)

var (
	// ErrPending means that the entry is being loaded.
	ErrPending = errors.New("the download is in progress")
	// ErrBusy means that the cache accepts no further load now.
	ErrBusy = errors.New("too many downloads are waiting for the object store")
)

// load is the state of an entry's latest attempt.
type load struct {
	running chan struct{} // closed, and then nil, when the attempt ends
	ended   time.Time
	err     error // nil once the entry is loaded
	notify  func()
}

// due reports whether the entry needs another attempt.
func (l *load) due() bool {
	return l.err != nil && l.running == nil && time.Since(l.ended) >= retryAfter
}

// loader runs the loads of a cache. Its mutex guards the whole cache.
type loader struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	loads int
}

func newLoader() *loader {
	ctx, cancel := context.WithCancel(context.Background())
	return &loader{ctx: ctx, cancel: cancel}
}

// admitLocked returns an error if no load may start.
func (c *loader) admitLocked() error {
	if c.loads >= maxLoads {
		return ErrBusy
	}
	return c.ctx.Err()
}

// startLocked runs an admitted attempt.
func (c *loader) startLocked(l *load, attempt func() error) {
	l.running = make(chan struct{})
	c.loads++
	c.wg.Go(func() {
		err := attempt()
		c.mu.Lock()
		notify := l.notify
		close(l.running)
		*l = load{ended: time.Now(), err: err}
		c.loads--
		c.mu.Unlock()
		if notify != nil {
			notify()
		}
	})
}

// stop cancels the loads and waits for them.
func (c *loader) stop() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.wg.Wait()
}
