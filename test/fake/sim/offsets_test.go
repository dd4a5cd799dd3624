package sim

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// Each node in turn loses its links to the other nodes, while clients still reach it. When that node is the
// coordinator, it holds a commit that its successor never receives.
func TestOffsetsDoNotGoBackWhenTheCoordinatorIsCutOff(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 3, Latency: time.Millisecond, Rand: rand.New(rand.NewPCG(1, 1)),
			Properties: map[string]string{"offsets.topic.num.partitions": "1"},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		w := &history.Workload{
			Run: "cut", Pace: 200 * time.Millisecond, Kinds: []history.Kind{{Replicas: 3}}, Topics: 1, Partitions: 1, PollOffsets: true,
			Clients: func(addrs []string, opts ...kgo.Opt) *kgo.Client {
				if addrs != nil {
					opts = append(opts, kgo.SeedBrokers(addrs...))
				}
				return c.Client(clientHost, opts...)
			},
		}
		load := startLoad(w)
		defer load.end()
		for _, cut := range c.Nodes {
			time.Sleep(3 * time.Second)
			for _, other := range c.Nodes {
				if other != cut {
					c.Net.Between(cut.Name, other.Name, vnet.Cut)
				}
			}
			time.Sleep(7 * time.Second)
			c.Heal()
		}
		time.Sleep(3 * time.Second)
		load.end()

		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		s, err := w.Check(ctx, c.Bootstrap())
		if err != nil || s.Polls == 0 {
			t.Fatalf("%v; error: %v", s, err)
		}
		for _, wrong := range s.Wrong {
			t.Error(wrong)
		}
	})
}
