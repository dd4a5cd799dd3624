package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// A broker that is cut off from the others, but not from its clients, goes on to acknowledge records by itself for less than a second. It never stops
// to do so for a partition of which it has the only replica.
func TestABrokerThatIsCutOff(t *testing.T) {
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		_, err := c.Admin.CreateTopic(c.Ctx, 3, 1, nil, "alone")
		c.Must(err)
		time.Sleep(time.Second)
		c.look()
		cut := c.Nodes[c.topic.Partitions[0].Leader-1]
		alone := int32(-1)
		for _, p := range cut.Node().Image().TopicByName("alone").Partitions {
			if p.Leader == cut.ID {
				alone = p.Index
			}
		}
		k := c.Client("client", kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer k.Close()
		produce := func(topic string, partition int32) error {
			return k.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte("x")}).FirstErr()
		}
		c.Must(produce("orders", 0))
		c.Must(produce("alone", alone))
		for _, n := range c.Nodes {
			if n != cut {
				c.Net.Between(cut.Name, n.Name, vnet.Cut)
				c.Net.Between("client", n.Name, vnet.Cut) // so that the client stays with the old leader
			}
		}
		time.Sleep(time.Second)
		if err := produce("orders", 0); !errors.Is(err, kerr.NotLeaderForPartition) {
			t.Errorf("after a second without the others, an append with acks=1 is answered with %v", err)
		}
		if err := produce("alone", alone); err != nil {
			t.Errorf("the only replica: %v", err)
		}
		c.Heal()
	})
}

// Each node is restarted in order while a client writes. The node hands over what it leads before it stops, so that no write fails or waits for long.
func TestRollingRestart(t *testing.T) {
	threeNodes(t, nil, nil, func(t *testing.T, c *cluster) {
		k := c.Client("client", kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer k.Close()
		stop, stopped := make(chan struct{}), make(chan time.Duration)
		for p := range int32(3) {
			go func() {
				var longest time.Duration
				for last := time.Now(); ; last = time.Now() {
					select {
					case <-stop:
						stopped <- longest
						return
					case <-time.After(5 * time.Millisecond):
					}
					if err := k.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Partition: p, Value: []byte("x")}).FirstErr(); err != nil {
						t.Errorf("partition %d: %v", p, err)
					}
					longest = max(longest, time.Since(last))
				}
			}()
		}
		for _, n := range c.Nodes {
			time.Sleep(2 * time.Second)
			c.Must(n.Stop())
			time.Sleep(time.Second)
			n.Start()
			c.Must(c.AwaitReady(c.Ctx))
		}
		close(stop)
		for range 3 {
			if longest := <-stopped; longest > 100*time.Millisecond {
				t.Errorf("%v without an acknowledged write", longest)
			}
		}
	})
}
