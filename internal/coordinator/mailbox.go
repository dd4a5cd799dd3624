package coordinator

import (
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// mailbox is the bounded queue of a shard. It is a slice, which takes memory only while events wait. A channel would always
// have its full capacity, and of the many shards of a broker nearly all are idle.
type mailbox[M Machine] struct {
	limit int
	// ready holds a token whenever events wait, or the mailbox has been closed.
	ready chan struct{}

	mu     sync.Mutex
	events []Event[M]
	closed error // why events are refused; nil: they are not

	// changed is closed and replaced when closed changes.
	changed chan struct{}
}

func newMailbox[M Machine](limit int) *mailbox[M] {
	return &mailbox[M]{limit: limit, ready: make(chan struct{}, 1), changed: make(chan struct{})}
}

// put adds an event, or returns why it is refused.
func (b *mailbox[M]) put(ev Event[M]) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed != nil:
		return b.closed
	case len(b.events) >= b.limit:
		return ErrOverloaded
	}
	b.events = append(b.events, ev)
	b.signal()
	return nil
}

// take returns all events that wait and leaves the mailbox empty.
func (b *mailbox[M]) take() []Event[M] {
	b.mu.Lock()
	defer b.mu.Unlock()
	events := b.events
	b.events = nil
	return events
}

// close refuses all later events with err, and returns those that wait. The mailbox can be opened again: it is closed while
// the shard loads.
func (b *mailbox[M]) close(err error) []Event[M] {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setClosedLocked(err)
	events := b.events
	b.events = nil
	return events
}

func (b *mailbox[M]) open() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setClosedLocked(nil)
}

func (b *mailbox[M]) setClosedLocked(err error) {
	b.closed = err
	close(b.changed)
	b.changed = make(chan struct{})
}

// state returns nil if the mailbox takes events, else why not. changed is closed when that changes.
func (b *mailbox[M]) state() (changed <-chan struct{}, closed error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed, b.closed
}

func (b *mailbox[M]) signal() {
	chans.Signal(b.ready)
}
