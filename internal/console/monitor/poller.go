package monitor

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

const (
	// A poller pauses for busyPause while its samples are being read, and otherwise for idlePause.
	busyPause = 2 * time.Second
	idlePause = 30 * time.Second
	// costFactor stretches the pause after a slow sample, which bounds the load on a large cluster.
	costFactor = 4
)

// Poller repeatedly takes an immutable sample.
type Poller[T any] struct {
	sample  func(ctx context.Context, previous *T) (*T, error)
	timeout time.Duration
	read    chan struct{} // signals a reader
	stale   chan struct{} // signals an invalidation

	mu      sync.Mutex
	current *outcome[T] // what readers get
	next    *outcome[T] // of the next sample to start
}

type outcome[T any] struct {
	ready chan struct{}
	value *T
	err   error
}

func newOutcome[T any]() *outcome[T] { return &outcome[T]{ready: make(chan struct{})} }

func newPoller[T any](sample func(context.Context, *T) (*T, error), timeout time.Duration) *Poller[T] {
	first := newOutcome[T]()
	return &Poller[T]{sample: sample, timeout: timeout, read: make(chan struct{}, 1), stale: make(chan struct{}, 1), current: first, next: first}
}

// Get returns the latest sample, or why it has failed. It waits only for the first sample and after an invalidation.
func (p *Poller[T]) Get(ctx context.Context) (*T, error) {
	chans.Signal(p.read)
	p.mu.Lock()
	o := p.current
	p.mu.Unlock()
	select {
	case <-o.ready:
		return o.value, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *Poller[T]) invalidate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = p.next
	chans.Signal(p.stale)
}

func (p *Poller[T]) run(ctx context.Context) {
	for previous := new(T); ctx.Err() == nil; {
		p.mu.Lock()
		o := p.next
		p.next = newOutcome[T]()
		p.mu.Unlock()

		start := time.Now()
		limited, cancel := context.WithTimeout(ctx, p.timeout)
		o.value, o.err = p.sample(limited, previous)
		cancel()
		close(o.ready)

		p.mu.Lock()
		if p.current != p.next { // otherwise it was invalidated meanwhile
			p.current = o
		}
		p.mu.Unlock()

		pause := busyPause
		if o.err == nil {
			previous, pause = o.value, min(max(pause, costFactor*time.Since(start)), idlePause/2)
		}
		if p.wait(ctx, pause, nil) {
			p.wait(ctx, idlePause-pause, p.read)
		}
	}
}

// wait reports whether all of d has passed.
func (p *Poller[T]) wait(ctx context.Context, d time.Duration, interrupt <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-interrupt:
	case <-p.stale:
	case <-ctx.Done():
	}
	return false
}
