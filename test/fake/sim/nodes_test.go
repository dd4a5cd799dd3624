package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/operator"
)

// changesNodes reports whether a seed also runs nodeSchedule.
func changesNodes(seed int) bool { return seed%3 == 1 }

// nodeRacks are the racks of nodeSchedule. Any node but the third can leave without harm to the spread.
var nodeRacks = []string{"a", "b", "c", "a", "b"}

// nodeSchedule grows a cluster from three nodes to five under load. It then drains, removes and rebalances between the
// usual faults, and kills the controller a few metadata entries after each request.
func nodeSchedule(t *testing.T, seed uint64, duration time.Duration) {
	rng := rand.New(rand.NewPCG(seed, 3))
	c := testcluster.New(t, testcluster.Options{
		Nodes: len(nodeRacks), InitialVoters: 3, Racks: nodeRacks, Rand: rand.New(rand.NewPCG(seed, 4)),
		Latency: time.Duration(50+rng.IntN(2000)) * time.Microsecond,
		Flush:   time.Duration(rng.IntN(5000)) * time.Microsecond, RaftWrite: time.Duration(rng.IntN(5000)) * time.Microsecond,
		Properties: map[string]string{
			"raft.snapshot.threshold": strconv.Itoa(20 + rng.IntN(200)), "raft.trailing.logs": strconv.Itoa(10 + rng.IntN(50)),
			"raft.snapshot.interval.ms": "1000", "offsets.topic.num.partitions": "4", "replica.lag.time.max.ms": "2000",
		},
	})
	defer c.Close()
	events := &timeline{t: t, began: time.Now()}
	defer events.log()
	for _, n := range c.Nodes[:3] {
		n.Start()
	}
	w := &history.Workload{
		Run: fmt.Sprintf("n%d", seed), Pace: 100 * time.Millisecond, TopicPace: time.Second, Tails: 1, Members: 2, Partitions: 4,
		Kinds: []history.Kind{{Replicas: 3}, {Replicas: 2, MinISR: 2}, {Replicas: 1}}, FlushWithin: flushWithin,
		Clients: clientsOf(c),
	}
	s := &nodeChanges{
		t: t, rng: rng, c: c, w: w, events: events, inv: newInvariants(c), reps: newReplicas(c, w.Lossy),
		mover: newMover(c, w), leaving: c.Nodes[[]int{0, 1, 3, 4}[rng.IntN(4)]],
	}
	defer s.mover.end()
	s.await("three nodes", func() bool { return c.Nodes[0].Ready() && c.Nodes[1].Ready() && c.Nodes[2].Ready() })
	load := startLoad(w)
	defer load.end()
	s.await("the topics", func() bool { return len(w.DataTopics()) == len(w.Kinds) })
	c.Start()
	awaitAll(t, c, "the join of two nodes")

	faults := newPlan(rng, c, w, s.mover, func(n *testcluster.Node) { _ = n.Stop() })
	for end := time.Now().Add(duration); time.Now().Before(end) && !t.Failed(); {
		e := faults.next()
		if rng.IntN(2) == 0 {
			e = s.next()
		}
		events.add(e.name)
		e.do()
		s.watch(time.Duration(50+rng.IntN(1500)) * time.Millisecond)
	}
	events.add("heal everything, start all")
	faults.repair()
	s.finishRemoval()
	s.rejoin()
	load.end()
	s.verify()
}

// nodeChanges is the operator of nodeSchedule.
type nodeChanges struct {
	t       *testing.T
	rng     *rand.Rand
	c       *testcluster.Cluster
	w       *history.Workload
	events  *timeline
	inv     *invariants
	reps    *replicas
	mover   *mover
	leaving *testcluster.Node // the one node that is removed
}

// next draws a request. Its outcome does not matter: it may be rejected, or take effect although it fails.
func (s *nodeChanges) next() event {
	node, state := s.c.Nodes[s.rng.IntN(len(s.c.Nodes))].ID, metadata.NodeDraining
	switch s.rng.IntN(6) {
	case 0:
		return s.request("rebalance", func(ctx context.Context) { _, _ = operator.Rebalance(ctx, s.mover.k) })
	case 1:
		node, state = s.leaving.ID, metadata.NodeDecommissioning
	case 2:
		return event{"heal the network, start all", func() { s.c.Heal(); s.c.Start() }}
	case 3:
		state = metadata.NodeActive
	}
	return s.request(fmt.Sprintf("set node %d %s", node, state), func(ctx context.Context) { _ = operator.SetState(ctx, s.mover.k, state, node) })
}

// request sends a request, and restarts the controller once the metadata log has grown by a few entries.
func (s *nodeChanges) request(name string, send func(context.Context)) event {
	entries := uint64(1 + s.rng.IntN(20))
	return event{fmt.Sprintf("%s, and kill the controller %d entries later", name, entries), func() {
		s.mover.running.Go(func() {
			ctx, cancel := context.WithTimeout(s.mover.ctx, 5*time.Second)
			defer cancel()
			send(ctx)
		})
		s.killControllerAfter(entries)
	}}
}

func (s *nodeChanges) killControllerAfter(entries uint64) {
	from := s.c.Image()
	for end := time.Now().Add(3 * time.Second); from.Index() > 0 && time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		if img := s.c.Image(); img.Index() >= from.Index()+entries {
			id, _ := img.Controller()
			s.events.add(fmt.Sprintf("kill -9 controller %d at index %d", id, img.Index()))
			s.c.Nodes[id-1].Kill()
			s.c.Nodes[id-1].Start()
			return
		}
	}
}

// watch checks the invariants for a while, and restarts nodes that have exited. That includes the removed node, which
// must keep exiting without harm.
func (s *nodeChanges) watch(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !s.t.Failed(); {
		time.Sleep(100 * time.Millisecond)
		s.inv.check(s.t)
		s.reps.check(s.t)
		s.checkPlacement()
		restartEnded(s.t, s.c, s.events)
	}
}

// checkPlacement checks that no move lowers a replication factor or a rack spread, and that removed nodes hold nothing.
func (s *nodeChanges) checkPlacement() {
	img := s.c.Image()
	for _, id := range img.RemovedNodes() {
		if id != s.leaving.ID || img.Broker(id) != nil || img.BrokerPartitionCount(id, metadata.RoleReplica) > 0 {
			s.t.Errorf("node %d is removed at index %d, and has %d replicas", id, img.Index(), img.BrokerPartitionCount(id, metadata.RoleReplica))
		}
	}
	for i, name := range s.w.DataTopics() {
		topic := img.TopicByName(name)
		if topic == nil {
			continue
		}
		for _, p := range topic.Partitions {
			racks := map[string]bool{}
			for _, id := range p.Target() {
				racks[nodeRacks[id-1]] = true
			}
			if want := int(s.w.Kinds[i].Replicas); len(racks) != want || len(p.Target()) != want {
				s.t.Errorf("%s-%d is not in %d racks at index %d: %+v", name, p.Index, want, img.Index(), *p)
			}
		}
	}
}

func (s *nodeChanges) await(what string, done func() bool) {
	s.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); s.watch(300 * time.Millisecond) {
		if s.t.Failed() || time.Now().After(end) {
			status, err := operator.Status(s.mover.ctx, s.mover.k)
			s.t.Fatalf("no end of the wait for %s: %v, %v", what, status, err)
		}
	}
	s.events.add("done: " + what)
}

// finishRemoval uncordons the other nodes and removes the leaving one, with three more controller changes.
func (s *nodeChanges) finishRemoval() {
	kills := 3
	s.await("the removal", func() bool {
		status, err := operator.Status(s.mover.ctx, s.mover.k)
		if err != nil {
			return false
		}
		done := true
		for _, n := range s.c.Nodes {
			state, want := operator.State(status, n.ID), metadata.NodeActive
			if n == s.leaving {
				want = max(state, metadata.NodeDecommissioning)
			}
			if state != want {
				_ = operator.SetState(s.mover.ctx, s.mover.k, want, n.ID) // the next round repeats it
				done = false
			}
		}
		if done = done && operator.State(status, s.leaving.ID) == metadata.NodeRemoved; !done && kills > 0 {
			kills--
			s.killControllerAfter(uint64(1 + s.rng.IntN(10)))
		}
		return done
	})
}

// rejoin adds the removed node again with an empty disk, which rebalances the cluster.
func (s *nodeChanges) rejoin() {
	s.leaving.Kill()
	s.leaving.LoseDisk()
	s.leaving.Start()
	s.await("the rebalance", func() bool {
		status, err := operator.Status(s.mover.ctx, s.mover.k)
		return err == nil && s.leaving.Ready() && operator.State(status, s.leaving.ID) == metadata.NodeActive && operator.Idle(status)
	})
	if img := s.c.Image(); slices.ContainsFunc(s.c.Nodes, func(n *testcluster.Node) bool { return img.BrokerPartitionCount(n.ID, metadata.RoleReplica) == 0 }) {
		s.t.Error("a node is empty after the rebalance")
	}
}

// verify reads the acknowledged records back and compares the replicas.
func (s *nodeChanges) verify() {
	s.inv.settled(s.t)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	summary, err := s.w.Check(ctx, s.c.Bootstrap())
	s.events.add(summary.String())
	if err != nil || summary.Acked == 0 {
		s.t.Errorf("reading back %d records: %v", summary.Acked, err)
	}
	for _, wrong := range summary.Wrong {
		s.t.Error(wrong)
	}
	s.reps.equal(s.t)
}
