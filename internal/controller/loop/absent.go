package loop

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// A broker that is unfenced in the image may be dead. After a power failure of all nodes, that is true of every
// broker until it returns or its session expires. Elections must not rely on such a broker. Otherwise the first
// replica to return would leave the ISR in favor of replicas that may never return.

// absentees are the brokers that elections have treated as absent, and that may still turn out to be alive.
type absentees struct {
	mu     sync.Mutex
	epochs map[int32]int64
	wake   chan struct{} // capacity 1; signals that epochs has new entries
}

// absent returns the unfenced brokers that the controller does not hear from. It records them, so that
// watchAbsent repeats the elections if one of them responds again.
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
	chans.Signal(a.wake)
	return list
}

// silent returns the unfenced brokers whose sessions have expired, and those whose current process this node has
// never heard from.
func (s *sessions) silent(img *metadata.Image) (list map[int32]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for _, b := range img.Brokers() {
		sess := s.byBroker[b.ID]
		if b.Fenced || sess == nil || sess.epoch != b.Epoch {
			continue
		}
		if !now.Before(sess.expires) || sess.heard.IsZero() && !s.opts.Nodes.Met(b.ID, b.Incarnation) {
			if list == nil {
				list = map[int32]bool{}
			}
			list[b.ID] = true
		}
	}
	return list
}

// watchAbsent repeats the elections whenever an absent broker responds again, until ctx ends.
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
			returned, waiting = l.absentees.check(l.Image(), l.sessions)
			if returned {
				l.queue.repair()
			}
		}
	}
}

// check removes the absentees that are fenced or have responded. It reports whether any have responded, and
// whether any absentees remain.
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
