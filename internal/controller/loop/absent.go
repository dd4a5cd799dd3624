package loop

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// A broker that the image has as available may have ended. After a power cut of all nodes that is so for every broker, until it returns or its session
// ends. Elections must not count on it: a replica that returns first would leave the in-sync set to others that may never return.

// absentees are the brokers that elections were made without, and that may still turn out to be alive.
type absentees struct {
	mu     sync.Mutex
	epochs map[int32]int64
	wake   chan struct{} // one token: epochs has more
}

// absent returns the brokers that img has as available and that are not heard, and has the elections repeated when one of them is heard again.
func (l *Loop) absent(img *metadata.Image) map[int32]bool {
	list := l.sessions.silent(img)
	if len(list) == 0 {
		return nil
	}
	a := &l.absentees
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range list {
		a.epochs[id] = img.Broker(id).Epoch
	}
	signal(a.wake)
	return list
}

// silent returns the unfenced brokers whose sessions are over, and those of which neither this controller nor an earlier one on this node has heard.
func (s *sessions) silent(img *metadata.Image) (list map[int32]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, b := range img.Brokers() {
		x := s.byBroker[b.ID]
		if b.Fenced || x == nil || x.epoch != b.Epoch {
			continue
		}
		if !now.Before(x.ends) || x.heard.IsZero() && !s.o.Nodes.Met(b.ID, b.Incarnation) {
			if list == nil {
				list = map[int32]bool{}
			}
			list[b.ID] = true
		}
	}
	return list
}

// watchAbsent has the controller decide again about the partitions when a broker that was absent is heard, until ctx ends.
func (l *Loop) watchAbsent(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.absentees.wake:
		}
		for waiting := true; waiting; {
			if clock.Sleep(ctx, sessionTick) != nil {
				return
			}
			var returned bool
			if returned, waiting = l.absentees.check(l.Image(), l.sessions); returned {
				l.queue.repair()
			}
		}
	}
}

// check forgets the absentees that are fenced, or heard again. It tells whether there are some of the latter, and whether any are left.
func (a *absentees) check(img *metadata.Image, s *sessions) (returned, left bool) {
	var silent map[int32]bool
	if img != nil {
		silent = s.silent(img)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, epoch := range a.epochs {
		if silent[id] {
			continue
		}
		delete(a.epochs, id)
		if img != nil {
			b := img.Broker(id)
			returned = returned || b != nil && b.Epoch == epoch && !b.Fenced
		}
	}
	return returned, len(a.epochs) > 0
}
