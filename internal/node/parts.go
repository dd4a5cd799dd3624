package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// parts runs the parts of a node, and stops them in the reverse order of their start. Each part has
// a goroutine, which ends when the part is stopped.
type parts struct {
	mu     sync.Mutex
	list   []*part
	failed chan struct{} // closed when a part has ended before it was told to
	err    error         // why; valid after failed
}

type part struct {
	name   string
	cancel context.CancelFunc
	done   chan struct{}
	err    error // how Run ended; valid after done
}

func newParts() *parts { return &parts{failed: make(chan struct{})} }

// start runs a part. Its context does not end with that of the whole node, but when stopAbove reaches the
// part: in a clean stop, parts that were started later still need the earlier ones.
func (p *parts) start(name string, run func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	part := &part{name: name, cancel: cancel, done: make(chan struct{})}
	p.mu.Lock()
	p.list = append(p.list, part)
	p.mu.Unlock()
	go func() {
		defer close(part.done)
		part.err = run(ctx)
		if ctx.Err() == nil {
			p.fail(part.name, part.err)
		}
	}()
}

// fail notes that a part has ended before it was told to. Only the first failure counts.
func (p *parts) fail(name string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-p.failed:
		return
	default:
	}
	if err == nil {
		err = fmt.Errorf("%s exited unexpectedly", name)
	}
	p.err = err
	close(p.failed)
}

// stopAbove stops the parts that were started after the named one, the last one first, and waits for each.
// With an empty name it stops all parts.
func (p *parts) stopAbove(name string) error {
	var errs []error
	for {
		p.mu.Lock()
		if len(p.list) == 0 || p.list[len(p.list)-1].name == name {
			p.mu.Unlock()
			return errors.Join(errs...)
		}
		last := p.list[len(p.list)-1]
		p.list = p.list[:len(p.list)-1]
		p.mu.Unlock()
		last.cancel()
		<-last.done
		// Leave out the failure that stops the node: the goroutine that waits for failed reports it.
		if last.err != nil && last.err != p.firstFailure() && !errors.Is(last.err, context.Canceled) {
			errs = append(errs, fmt.Errorf("%s: %w", last.name, last.err))
		}
	}
}

func (p *parts) firstFailure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}
