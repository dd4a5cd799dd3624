package moves

import (
	"context"
	"maps"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/storage"
)

// maxPins is how many partitions one command pins.
const maxPins = 1000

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

// next forgets the accepted pins, and returns some of the others.
func (p *pins) next() (ids []storage.MoveID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.accepted, func(_ storage.MoveID, accepted bool) bool { return accepted })
	for id := range p.accepted {
		if len(ids) == maxPins {
			break
		}
		ids = append(ids, id)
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

// submitPins sends the pins to the controller until ctx ends. It keeps an accepted pin for one more interval, because this
// node's metadata may lag.
func (m *Mover) submitPins(ctx context.Context) {
	for clock.Sleep(ctx, interval) == nil {
		ids := m.pins.next()
		if len(ids) == 0 {
			continue
		}
		if err := m.o.Pin(ctx, ids); err != nil {
			m.o.Logger.Debug("cannot pin moved partitions; retrying", "error", err)
			continue
		}
		m.pins.set(true, ids...)
	}
}
