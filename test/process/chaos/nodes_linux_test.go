//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/operator"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestChaosWithNodeChanges drains and refills the nodes of a cluster of four under the faults of TestChaos, for a
// quarter of its duration, and then removes one. The controller is killed shortly after each request.
func TestChaosWithNodeChanges(t *testing.T) {
	if twoClusters {
		t.Skip("TEST_MIRROR is set")
	}
	first, last := 1, number(t, "TEST_SEEDS", 1)
	if seed := number(t, "TEST_SEED", 0); seed > 0 {
		first, last = seed, seed
	}
	duration := time.Duration(number(t, "TEST_SECONDS", 180)) * time.Second / 4
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { nodeSchedule(t, seed, duration) })
	}
}

func nodeSchedule(t *testing.T, seed int, duration time.Duration) {
	m := startMachines(t, fmt.Sprintf("nodes-%d", seed), nodes+1, map[string]string{
		"offsets.topic.num.partitions": "4", "replica.lag.time.max.ms": "2000", "replica.copy.rate": "2097152",
	})
	o := &nodeChanges{t: t, m: m, rng: rand.New(rand.NewPCG(uint64(seed), 2)), events: &timeline{t: t, began: time.Now()}, k: m.client(nil)}
	defer o.k.Close()
	w := &history.Workload{
		Run: fmt.Sprintf("n%d", seed), Pace: 20 * time.Millisecond, TopicPace: time.Second, FlushWithin: flushWithin,
		Kinds: []history.Kind{{Replicas: 3, MinISR: 2}}, Topics: 2, Tails: 1, Members: 2, PollOffsets: true, Clients: m.client,
	}
	m.load = w
	loading, stopLoad := context.WithCancel(context.Background())
	var load sync.WaitGroup
	load.Go(func() { w.Load(loading) })
	defer load.Wait()
	defer stopLoad()
	m.writable(t, w, o.events, "the start")

	for end := time.Now().Add(duration); time.Now().Before(end); {
		n := m.Nodes[o.rng.IntN(len(m.Nodes))]
		o.set(n, metadata.NodeDraining)
		o.killController()
		m.round(t, o.rng, o.events)
		o.await("the drain", operator.Idle)
		o.set(n, metadata.NodeActive)
		o.await("the request to rebalance", func(*clusterv1.BalanceStatus) bool {
			_, err := operator.Rebalance(t.Context(), o.k)
			return err == nil
		})
		time.Sleep(time.Duration(o.rng.IntN(6000)) * time.Millisecond) // a rebalance waits for the nodes to settle
		o.killController()
		m.round(t, o.rng, o.events)
		o.await("the rebalance", operator.Idle)
	}

	m.off = m.Nodes[o.rng.IntN(len(m.Nodes))] // dead if it is the controller that is killed next
	o.set(m.off, metadata.NodeDecommissioning)
	o.killController()
	o.await("the removal", func(s *clusterv1.BalanceStatus) bool {
		return operator.State(s, int32(m.off.ID)) == metadata.NodeRemoved
	})
	o.await("the exit of the removed node", func(*clusterv1.BalanceStatus) bool { return !m.off.Running() })
	o.killController()
	ready(t, m.Cluster)
	m.writable(t, w, o.events, "the removal")
	stopLoad()
	load.Wait()
	m.inSync(t, o.events)
	m.writable(t, w, o.events, "the end of the load")
	m.check(t, w, o.events)
}

// nodeChanges is the operator of nodeSchedule.
type nodeChanges struct {
	t      *testing.T
	m      *machines
	rng    *rand.Rand
	events *timeline
	k      *kgo.Client
}

func (o *nodeChanges) await(what string, done func(*clusterv1.BalanceStatus) bool) {
	o.t.Helper()
	for end := time.Now().Add(2 * settleTime); ; time.Sleep(200 * time.Millisecond) {
		o.m.supervise(o.t)
		status, err := operator.Status(o.t.Context(), o.k)
		if err == nil && done(status) {
			o.events.add("done: %s", what)
			return
		}
		if time.Now().After(end) {
			o.t.Fatalf("no end of the wait for %s: %v, %v\n%s", what, status, err, o.m.state())
		}
	}
}

// set repeats a request until the node has the state.
func (o *nodeChanges) set(n *proctest.Node, state metadata.NodeState) {
	o.t.Helper()
	o.await(fmt.Sprintf("node %d is %s", n.ID, state), func(s *clusterv1.BalanceStatus) bool {
		now := operator.State(s, int32(n.ID))
		return now == state || now == metadata.NodeRemoved || operator.SetState(o.t.Context(), o.k, state, int32(n.ID)) == nil
	})
}

// killController kills the controller after a random pause, and starts it again unless it is being removed.
func (o *nodeChanges) killController() {
	time.Sleep(time.Duration(o.rng.IntN(1500)) * time.Millisecond)
	ctx, cancel := context.WithTimeout(o.t.Context(), settleTime)
	defer cancel()
	n, err := o.m.Leader(ctx)
	if err != nil {
		o.t.Fatal(err)
	}
	o.events.add("kill -9 the controller, node %d", n.ID)
	n.Kill9()
	o.m.supervise(o.t)
}
