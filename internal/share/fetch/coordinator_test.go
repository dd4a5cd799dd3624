package fetch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// coordinator is the Store of one group and topic. A new one has initialized all partitions without a start offset.
type coordinator struct {
	mu         sync.Mutex
	snapshots  map[int32]delivery.Snapshot // by partition
	stateEpoch int32
	faults     faults

	calls, batches int
}

type faults struct {
	read, write error
	writeTime   time.Duration
}

func newCoordinator() *coordinator { return &coordinator{snapshots: map[int32]delivery.Snapshot{}} }

// Read implements Store.
func (c *coordinator) Read(_ context.Context, key sharestate.Key, _ int32) (delivery.Snapshot, int32, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	s, found := c.snapshots[key.Partition]
	c.batches += len(s.Batches) // a read stores the state again
	if !found {
		s.StartOffset = delivery.NoOffset
	}
	return s, c.stateEpoch, c.faults.read
}

// Write implements Store.
func (c *coordinator) Write(ctx context.Context, key sharestate.Key, _, stateEpoch int32, w delivery.Write) error {
	c.mu.Lock()
	faults := c.faults
	c.mu.Unlock()
	if faults.writeTime > 0 && clock.Sleep(ctx, faults.writeTime) != nil {
		return sharestate.ErrUnavailable
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if stateEpoch != c.stateEpoch {
		return sharestate.ErrFencedStateEpoch
	}
	if faults.write != nil {
		return faults.write
	}
	s := w.Snapshot
	if w.Update {
		s = c.snapshots[key.Partition]
		s.Batches = slices.Clone(s.Batches)
		s.Amend(w.Snapshot)
	}
	c.snapshots[key.Partition] = s
	c.calls++
	c.batches += len(w.Batches)
	return nil
}

// usage returns the number of reads and writes, and of the batches written.
func (c *coordinator) usage() (calls, batches int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls, c.batches
}

func (c *coordinator) inject(f faults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = f
}

// reset replaces the state of partition 0 in a new state epoch, without notice to the leader.
func (c *coordinator) reset(s delivery.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stateEpoch++
	c.snapshots[0] = s
}

// wantStart checks the committed start offset of partition 0.
func (b *broker) wantStart(want int64) {
	b.t.Helper()
	if s, _, _ := b.coordinator.Read(b.t.Context(), sharestate.Key{}, 0); s.StartOffset != want {
		b.t.Fatalf("the stored state is %+v, want the start offset %d", s, want)
	}
}

// letterbox is a dead-letter topic.
type letterbox struct {
	mu      sync.Mutex
	enabled bool
	room    int // for further letters
	letters []letter
}

type letter struct {
	offset    int64
	exhausted bool
}

// Enabled implements DeadLetters.
func (l *letterbox) Enabled(string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.enabled
}

// Write implements DeadLetters.
func (l *letterbox) Write(_ context.Context, _ sharestate.Key, batches []delivery.Batch, exhausted bool) (done int64, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range batches {
		for offset := b.First; offset <= b.Last; offset++ {
			if l.room == 0 {
				return done, errors.New("the dead-letter topic is not available")
			}
			l.letters = append(l.letters, letter{offset, exhausted})
			l.room--
			done++
		}
	}
	return done, nil
}

// accept enables the topic, and lets it accept a number of letters.
func (l *letterbox) accept(letters int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.enabled, l.room = true, letters
}

func (l *letterbox) written() []letter {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.letters
}
