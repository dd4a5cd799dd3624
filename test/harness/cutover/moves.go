package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// brokers are the IDs of a site's brokers.
var brokers = []int32{1, 2, 3}

// Moves reports whether the drill reassigns the partitions of a topic. The seed exempts one topic, so that a test can
// corrupt all its replicas.
func (d *Drill) Moves(topic string) bool {
	topics := []string{plain, trimmed, compacted}
	return slices.Contains(topics, topic) && topic != topics[d.o.Seed%uint64(len(topics))]
}

// mover reassigns the partitions of a site, whether it is the source or the mirror.
type mover struct {
	site      *Site
	stop      func()
	finishing atomic.Bool
	done      chan struct{}

	// These are valid when done is closed.
	rebuilt int // replicas that were removed, were added again, and have joined the ISR
	err     error
}

func (d *Drill) startMover(site *Site) *mover {
	ctx, cancel := context.WithCancel(context.Background())
	m := &mover{site: site, done: make(chan struct{})}
	m.stop = func() {
		cancel()
		<-m.done
	}
	movable := slices.DeleteFunc(slices.Clone(partitions), func(p partition) bool { return !d.Moves(p.topic) })
	go func() {
		defer close(m.done)
		for last := false; !last && pause(ctx, rand.N(2*time.Second)); m.rebuilt++ {
			last = m.finishing.Load()
			p, order := movable[rand.IntN(len(movable))], slices.Clone(brokers)
			rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			m.err = cmp.Or(site.reassign(ctx, p, order[1:]), site.reassign(ctx, p, order))
			if m.err != nil {
				return
			}
		}
	}()
	return m
}

// finishMoves waits until each site has rebuilt another replica. Then it assigns every partition to all brokers, with
// the first one as the preferred leader.
func (d *Drill) finishMoves(ctx context.Context) error {
	for _, m := range d.movers {
		m.finishing.Store(true)
	}
	for _, m := range d.movers {
		select {
		case <-m.done:
		case <-ctx.Done():
			m.stop()
			return fmt.Errorf("a reassignment does not complete: %w", m.err)
		}
		for _, p := range partitions {
			if err := m.site.reassign(ctx, p, brokers); err != nil {
				return err
			}
		}
	}
	return nil
}

// reassign waits until a partition has exactly these replicas, all in sync.
func (s *Site) reassign(ctx context.Context, p partition, replicas []int32) error {
	admin := kadm.NewClient(s.k)
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(p.topic, p.index, replicas)
	return until(ctx, func(ctx context.Context) error {
		resp, err := admin.AlterPartitionAssignments(ctx, req)
		if err = errors.Join(err, resp.Error()); err != nil {
			return fmt.Errorf("reassign %v at %s: %w", p, s.Name, err)
		}
		topics, err := admin.ListTopics(kadm.WithAuthorizedOps(ctx), p.topic) // bypasses the client's cache
		state := topics[p.topic].Partitions[p.index]
		if err == nil && (!slices.Equal(state.Replicas, replicas) || len(state.ISR) < len(replicas)) {
			err = fmt.Errorf("%v at %s is not yet on %v: %+v", p, s.Name, replicas, state)
		}
		return err
	})
}
