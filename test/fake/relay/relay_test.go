package relay

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestRecordsCrossZonesThroughTheStore(t *testing.T) {
	for _, setting := range []string{"cleanup.policy=delete", "message.timestamp.type=LogAppendTime", "compression.type=uncompressed"} {
		t.Run(setting, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, testcluster.Options{}, 6, relayOn, setting)
				k := c.Kafka
				if strings.HasPrefix(setting, "compression") {
					k = c.NewClient(kgo.ProducerBatchCompression(kgo.Lz4Compression()))
				}
				const rounds = 4
				share := c.directShare(func() {
					for range rounds {
						c.write(k)
					}
				})
				if puts, gets := c.store.Count(storetest.Put), c.store.Count(storetest.Get); !(share < 0.01) || puts != 3*rounds || gets != 2*puts {
					t.Errorf("%.3f of the bytes traveled directly, with %d PUTs and %d GETs", share, puts, gets)
				}
				c.check()
				c.awaitClean()
				requests := c.store.Count(storetest.All)
				time.Sleep(15 * time.Second)
				if more := c.store.Count(storetest.All) - requests; more != 0 {
					t.Errorf("an idle cluster made %d requests", more)
				}
			})
		})
	}
}

func TestAFollowerInTheLeadersZoneGetsTheBytesDirectly(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 3, Racks: []string{"a", "a", "b"}}, 3, relayOn)
		c.wantRelayed()
		// Nodes 1 and 2 each have one follower in the other zone, and node 3 has two.
		if gets := c.store.Count(storetest.Get); gets != 4 {
			t.Errorf("got %d GETs, want 4", gets)
		}
		c.check()
	})
}

func TestAFollowerDownloadsOnlyItsRecordsWithOneRequest(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Nodes: 6, InitialVoters: 3, Racks: []string{"a", "b", "c", "a", "b", "c"}}, 24, relayOn)
		c.wantRelayed()
		if puts, gets := c.store.Count(storetest.Put), c.store.Count(storetest.Get); puts != 6 || gets > 4*puts {
			t.Errorf("got %d PUTs and %d GETs, want 6 and at most one for each follower in another zone", puts, gets)
		}
		if got, want := c.bucket.downloaded.Load(), int64(c.metric("chronik_zone_replicated_bytes_total", "store")); got != want {
			t.Errorf("the followers downloaded %d bytes, and needed %d", got, want)
		}
		c.check()
		c.awaitClean()
	})
}

func TestSwitchesKeepTheOrderOfAPipelinedProducer(t *testing.T) {
	// Without sequence numbers, only the broker keeps the order.
	for name, acks := range map[string]kgo.Acks{"all": kgo.AllISRAcks(), "none": kgo.NoAck()} {
		t.Run("acks="+name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				c := start(t, testcluster.Options{}, 2)
				uploads := 0
				c.store.Inject(storetest.Rule{Ops: storetest.Put, Delay: 600 * time.Millisecond, When: func() bool {
					uploads++
					return uploads%3 == 1 // later uploads overtake these
				}})
				stop := c.stream(60*time.Millisecond, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(acks), kgo.MaxProduceRequestsInflightPerBroker(20))
				for i := range 20 {
					c.Must(c.setRelay(orders, i%2 == 0))
					time.Sleep(time.Duration(200+i*i*3) * time.Millisecond)
				}
				stop()
				c.check()
				if c.metric("chronik_zone_replicated_bytes_total", "store") == 0 {
					t.Error("no record was relayed")
				}
				c.awaitClean()
			})
		})
	}
}

func TestTransactionsAreRelayedAcrossSwitches(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"transaction.state.log.num.partitions": "1"}}, 3, relayOn)
		k := c.NewClient(kgo.TransactionalID("app"))
		transaction := func(end kgo.TransactionEndTry, meanwhile func()) {
			before := append([]int(nil), c.written...)
			c.Must(k.BeginTransaction())
			c.write(k)
			meanwhile()
			c.write(k)
			c.Must(k.EndTransaction(c.Ctx, end))
			if end == kgo.TryAbort {
				c.written = before
			}
		}
		share := c.directShare(func() {
			for range 3 {
				transaction(kgo.TryCommit, func() {})
			}
		})
		if !(share < 0.03) {
			t.Errorf("%.3f of the bytes traveled directly", share)
		}
		for i := range 20 {
			transaction(i%3 != 0, func() { c.Must(c.setRelay(orders, i%2 == 1)) })
		}
		c.check()
	})
}

func TestTheRelaySaysWhyItHasNoEffect(t *testing.T) {
	for want, o := range map[string]testcluster.Options{
		"has no rack":                  {Nodes: 3},
		"no broker is in another rack": {Nodes: 3, Racks: []string{"a", "a", "a"}},
		"has no object store":          {Properties: map[string]string{"zone.relay.url": ""}},
	} {
		t.Run(want, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				c := start(t, o, 1, relayOn)
				c.write(c.Kafka)
				if took := c.write(c.Kafka); took > 50*time.Millisecond || c.store.Count(storetest.All) > 0 {
					t.Errorf("a write took %v, and the store got %d requests", took, c.store.Count(storetest.All))
				}
				want := strings.Replace(want, "has no", fmt.Sprintf("broker %d has no", c.leader(0).ID), 1)
				if got := c.problems(c.leader(0)); !strings.Contains(got, want) {
					t.Errorf("got the problems %q", got)
				}
				c.Must(c.setRelay(orders, false))
				c.Await("the problem is gone", func() bool { return c.problems(c.leader(0)) == "" })
			})
		})
	}
}

func TestADedicatedControllerIsNoZone(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := newCluster(t, testcluster.Options{Nodes: 4, InitialVoters: 3, Racks: []string{"a", "a", "b", "a"}}, 1)
		controller := c.Node(3)
		controller.Properties = map[string]string{"process.roles": "controller"}
		c.start(relayOn)
		if got := c.problems(c.leader(0)); !strings.Contains(got, "no broker is in another rack") {
			t.Errorf("a broker has the problems %q", got)
		}
		if got := c.problems(controller); got != "" {
			t.Errorf("the controller has the problems %q", got)
		}
	})
}
