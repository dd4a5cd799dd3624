package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

const (
	// resumeWithin is the longest time for which a single cut link may stop writes with acks=all.
	resumeWithin = 3 * time.Second
	cutFor       = 5 * time.Second
)

// cutOneLink cuts a random link of a healthy cluster, in one direction or both. Every node leads a partition
// with three replicas, and each partition must accept writes again within resumeWithin.
func cutOneLink(t *testing.T, c *testcluster.Cluster, seed uint64, events *timeline) {
	const topic = "cut-link"
	rng := rand.New(rand.NewPCG(seed, 0x11c))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	k := c.Client(clientHost, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer k.Close()
	admin := kadm.NewClient(k)
	if _, err := admin.CreateTopic(ctx, int32(len(c.Nodes)), 3, nil, topic); err != nil {
		t.Fatalf("create %s: %v", topic, err)
	}

	var mu sync.Mutex
	acked := make([]time.Time, len(c.Nodes)) // the last acknowledgement of each partition
	var writers sync.WaitGroup
	writing, stop := context.WithCancel(ctx)
	for p := range acked {
		writers.Go(func() {
			for ; writing.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if k.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: int32(p)}).FirstErr() == nil {
					mu.Lock()
					acked[p] = time.Now()
					mu.Unlock()
				}
			}
		})
	}
	time.Sleep(time.Second + time.Duration(rng.IntN(1000))*time.Millisecond)

	order := rng.Perm(len(c.Nodes))
	from, to, both := c.Nodes[order[0]], c.Nodes[order[1]], rng.IntN(2) == 0
	controller, _ := from.Node().Image().Controller()
	fault := fmt.Sprintf("cut %s -> %s (both directions: %v, controller: node %d)", from.Name, to.Name, both, controller)
	events.add(fault)
	c.Net.SetLink(from.Name, to.Name, vnet.Cut)
	if both {
		c.Net.SetLink(to.Name, from.Name, vnet.Cut)
	}
	var longest time.Duration
	for cut := time.Now(); time.Since(cut) < cutFor; time.Sleep(20 * time.Millisecond) {
		mu.Lock()
		for _, at := range acked {
			longest = max(longest, min(time.Since(at), time.Since(cut)))
		}
		mu.Unlock()
	}
	events.add(fmt.Sprintf("heal the link; writes stopped for %v", longest))
	if longest > resumeWithin {
		t.Errorf("%s: a partition accepted no write for %v", fault, longest)
	}
	c.Heal()
	stop()
	writers.Wait()
	awaitAll(t, c, "a cut link")
	if _, err := admin.DeleteTopic(ctx, topic); err != nil {
		t.Fatalf("delete %s: %v", topic, err)
	}
}
