package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// mover gives partitions other replicas and other leaders while faults go on.
type mover struct {
	c       *testcluster.Cluster
	w       *history.Workload
	k       *kgo.Client
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	keepsMinISR bool // min.insync.replicas does not change
}

func newMover(c *testcluster.Cluster, w *history.Workload) *mover {
	m := &mover{c: c, w: w, k: c.Client(clientHost)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

func (m *mover) end() {
	m.cancel()
	m.running.Wait()
	m.k.Close()
}

// next draws a request. Its answer does not matter: the request may fail, or have an effect although it fails.
func (m *mover) next(rng *rand.Rand) (string, func()) {
	topics := m.w.DataTopics()
	if len(topics) == 0 {
		return "no move", func() {}
	}
	topic, partition := topics[rng.IntN(len(topics))], rng.Int32N(m.w.Partitions)
	movable := m.w.Moves(topic)
	what := rng.IntN(8)
	switch {
	case what == 2 && !m.w.Caches(topic) && !m.keepsMinISR:
		n := strconv.Itoa(1 + rng.IntN(3))
		return fmt.Sprintf("min.insync.replicas=%s for %s", n, topic), func() {
			m.ask(func(ctx context.Context, a *kadm.Client) {
				_, _ = a.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "min.insync.replicas", Value: &n}}, topic)
			})
		}
	case !movable || what == 0:
		return "elect the preferred leaders", func() {
			m.ask(func(ctx context.Context, a *kadm.Client) { _, _ = a.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil) })
		}
	case what == 1:
		return fmt.Sprintf("cancel the move of %s-%d", topic, partition), func() { m.assign(topic, partition, nil) }
	}
	var replicas []int32
	for _, i := range rng.Perm(len(m.c.Nodes))[:1+rng.IntN(len(m.c.Nodes))] {
		replicas = append(replicas, m.c.Nodes[i].ID)
	}
	return fmt.Sprintf("move %s-%d to %v", topic, partition, replicas), func() { m.assign(topic, partition, replicas) }
}

func (m *mover) assign(topic string, partition int32, replicas []int32) {
	m.ask(func(ctx context.Context, a *kadm.Client) {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(topic, partition, replicas)
		_, _ = a.AlterPartitionAssignments(ctx, req)
	})
}

func (m *mover) ask(f func(context.Context, *kadm.Client)) {
	m.running.Go(func() {
		ctx, cancel := context.WithTimeout(m.ctx, 5*time.Second)
		defer cancel()
		f(ctx, kadm.NewClient(m.k))
	})
}
