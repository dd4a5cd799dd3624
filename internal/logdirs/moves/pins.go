package moves

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/storage"
)

// maxPins is how many partitions one command pins.
const maxPins = 1000

// pinWait is how long a request waits for the controller.
const pinWait = 2 * time.Second

// pins has the replicas whose directories an operator has chosen, until the metadata pins their partitions. A request
// therefore needs no controller.
type pins struct {
	mu       sync.Mutex
	accepted map[storage.MoveID]bool // whether the controller has accepted the pin
}

func (p *pins) set(accepted bool, ids ...storage.MoveID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		p.accepted[id] = accepted
	}
}

func (p *pins) has(id storage.MoveID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found := p.accepted[id]
	return found
}

func (p *pins) forgetAccepted() {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.accepted, func(_ storage.MoveID, accepted bool) bool { return accepted })
}

// next returns some of the pins that the controller has not accepted.
func (p *pins) next() (ids []storage.MoveID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, accepted := range p.accepted {
		if !accepted && len(ids) < maxPins {
			ids = append(ids, id)
		}
	}
	return ids
}

// pinned reports whether balancing must leave a replica in its directory.
func (m *Mover) pinned(id storage.MoveID) bool {
	if m.pins.has(id) {
		return true
	}
	p := m.o.Image().Partition(id.TopicID, id.Partition)
	return p != nil && p.Pinned
}

// submitPins retries the pins until ctx ends. It keeps an accepted pin until the next interval, because this node's metadata
// may lag.
func (m *Mover) submitPins(ctx context.Context) {
	for clock.Sleep(ctx, interval) == nil {
		m.pins.forgetAccepted()
		m.sendPins(ctx)
	}
}

// FlushPins waits briefly for the controller to store the pins of earlier requests, so that a crash does not lose them.
func (m *Mover) FlushPins(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pinWait)
	defer cancel()
	m.sendPins(ctx)
}

func (m *Mover) sendPins(ctx context.Context) {
	for ids := m.pins.next(); len(ids) > 0; ids = m.pins.next() {
		if err := m.o.Pin(ctx, ids); err != nil {
			m.o.Logger.Debug("cannot pin moved partitions; retrying", "error", err)
			return
		}
		m.pins.set(true, ids...)
	}
}
