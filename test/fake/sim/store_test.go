package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// storeSchedule injects faults into the object store, independently of the other faults, and checks its objects.
type storeSchedule struct {
	*history.Store
	rng *rand.Rand

	faults          int
	faulty          bool
	change, checked time.Time
	processes       []*node.Node // at the last sample; one that has exited since may have the newest image
	newest          *metadata.Image
}

func newStoreSchedule(seed uint64) *storeSchedule {
	return &storeSchedule{Store: history.NewStore(), rng: rand.New(rand.NewPCG(seed, 5)), faults: int(seed), newest: metadata.Empty()}
}

// tier makes at least one of the kinds tiered, but never the first.
func (s *storeSchedule) tier(kinds []history.Kind) []history.Kind {
	kinds = slices.Clone(kinds)
	for range len(kinds) - 1 {
		kinds[1+s.rng.IntN(len(kinds)-1)].Tiered = true
	}
	return kinds
}

// step alternates between a fault and a healthy store.
func (s *storeSchedule) step(events *timeline) {
	if time.Now().Before(s.change) {
		return
	}
	s.change = time.Now().Add(time.Duration(200+s.rng.IntN(5000)) * time.Millisecond)
	if s.faulty = !s.faulty; !s.faulty {
		events.add("heal the store")
		s.Heal()
		return
	}
	s.faults++
	name, rule := history.DrawFault(s.rng, s.faults)
	events.add(name)
	s.Inject(rule)
}

func (s *storeSchedule) image(c *testcluster.Cluster) *metadata.Image {
	var running []*node.Node
	for _, n := range c.Nodes {
		if process := n.Node(); process != nil {
			running = append(running, process)
		}
	}
	for _, process := range append(s.processes, running...) {
		if img := process.Image(); img.Index() > s.newest.Index() {
			s.newest = img
		}
	}
	s.processes = running
	return s.newest
}

// check verifies once a second that all referenced objects exist.
func (s *storeSchedule) check(t *testing.T, c *testcluster.Cluster) {
	img := s.image(c)
	if time.Since(s.checked) < time.Second {
		return
	}
	s.checked = time.Now()
	keys, err := s.Keys(t.Context())
	if err != nil {
		t.Error(err)
		return
	}
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			if p.Tier().Empty() {
				continue
			}
			if err := s.CheckPointer(t.Context(), manifest.Partition{Topic: topic.ID, Index: p.Index}, p.Tier(), keys); err != nil {
				t.Errorf("%s-%d at index %d with %+v: %v", topic.Name, p.Index, img.Index(), p.Tier(), err)
			}
		}
	}
}

// awaitSweep waits until deleted topics have no objects, unless a clone of the cluster has stopped all deletions.
func (s *storeSchedule) awaitSweep(t *testing.T, c *testcluster.Cluster) {
	wait.For(t, "the sweep of deleted topics", func() error {
		if disputed, err := s.Disputed(t.Context()); disputed || err != nil {
			return err
		}
		img := s.image(c)
		swept, err := s.Swept(t.Context(), func(id metadata.ID) bool { return img.TopicByID(id) != nil })
		invariant.Sometimes(swept > 0, "the objects of a deleted topic are swept")
		return err
	})
	s.checked = time.Time{}
	s.check(t, c)
}
