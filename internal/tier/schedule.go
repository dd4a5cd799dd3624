package tier

import (
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// schedule runs steps for all leaders at each task interval. A leader with more work returns to the end of the
// queue, so that a backlog delays no other partition for long.
func (m *Manager) schedule(ctx context.Context) {
	var (
		wg      sync.WaitGroup
		queue   []*leader
		running int32
		freed   = make(chan struct{})
		again   = make(chan *leader)
	)
	defer wg.Wait()
	tick := time.NewTicker(m.o.Settings().TaskInterval)
	defer tick.Stop()
	for {
		for ; len(queue) > 0 && running < m.o.Settings().Copiers; running++ {
			l := queue[0]
			queue = queue[1:]
			wg.Go(func() {
				pause, more := l.runStep()
				send(ctx, freed, struct{}{})
				if more && clock.Sleep(l.ctx, pause) == nil {
					send(ctx, again, l)
				} else {
					l.scheduled.Store(false)
				}
			})
		}
		select {
		case <-ctx.Done():
			return
		case <-freed:
			running--
		case l := <-again:
			queue = append(queue, l)
		case <-tick.C:
			queue = append(queue, m.updateLeaders(ctx)...)
		case <-m.scheduleNow:
			queue = append(queue, m.updateLeaders(ctx)...)
		}
	}
}

func send[T any](ctx context.Context, c chan<- T, value T) {
	select {
	case c <- value:
	case <-ctx.Done():
	}
}

// updateLeaders makes m.leaders match the image. It marks the idle leaders as scheduled, and returns them.
func (m *Manager) updateLeaders(ctx context.Context) (idle []*leader) {
	img, old, next := m.o.Cluster.Image(), *m.leaders.Load(), map[manifest.Partition]*leader{}
	for t, p := range img.BrokerPartitions(m.o.NodeID, metadata.RoleLeader) {
		if !t.Tiered() || !img.HasTiering() || p.Restoring {
			continue
		}
		id := manifest.Partition{Topic: t.ID, Index: p.Index}
		l := old[id]
		if l == nil || l.epoch != p.LeaderEpoch {
			l = &leader{m: m, id: id, topic: t.Name, epoch: p.LeaderEpoch}
			l.ctx, l.cancel = context.WithCancel(ctx)
			m.Suspect(id, "") // only the previous leader knew of losses
		}
		next[id] = l
		if !l.scheduled.Swap(true) {
			idle = append(idle, l)
		}
	}
	for id, l := range old {
		if next[id] != l {
			l.cancel()
		}
	}
	m.leaders.Store(&next)
	return idle
}
