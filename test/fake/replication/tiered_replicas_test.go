package replication

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// tieredReplicas is a cluster with the tiered topic "t", whose segments hold one large record each.
type tieredReplicas struct {
	*clientCluster
	store  *storetest.Faults
	values []string // the keys that a read_committed consumer must get
}

const largeRecord = 600 << 10

func withTieredReplicas(t *testing.T, o testcluster.Options, replicas int16, localBytes int, test func(c *tieredReplicas)) {
	testcluster.SkipShort(t)
	store := storetest.NewFaults(storetest.NewMem())
	if o.Properties == nil {
		o.Properties = map[string]string{}
	}
	o.Properties["transaction.state.log.num.partitions"] = "1"
	o.Store, o.Properties = store, history.WithTierProperties(o.Properties, "file:///store")
	onThreeNodes(t, o, func(_ *testing.T, c *clientCluster) {
		_, err := c.Admin.CreateTopic(c.Ctx, 1, replicas, map[string]*string{
			"remote.storage.enable": new("true"), "segment.bytes": new("1048576"),
			"local.retention.bytes": new(fmt.Sprint(localBytes)), "min.insync.replicas": new("1"),
		}, "t")
		c.Must(err)
		test(&tieredReplicas{clientCluster: c, store: store})
	})
}

// fill writes large records.
func (c *tieredReplicas) fill(n int) {
	c.T.Helper()
	value := make([]byte, largeRecord)
	rand.Read(value)
	for range n {
		key := rand.Text()
		c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: value}).FirstErr())
		c.values = append(c.values, key)
	}
}

func (c *tieredReplicas) awaitLog(n *testcluster.Node, what string, ok func(*storage.Log) bool) {
	c.T.Helper()
	wait.For(c.T, what, func() error {
		if l := logOf(n); !ok(l) {
			return fmt.Errorf("%s: start %d, local start %d, tiered end %d, end %d", n.Name, l.Start(), l.LocalStart(), l.TieredEnd(), l.End())
		}
		return nil
	})
}

// rejoin starts a node and waits for a complete ISR.
func (c *tieredReplicas) rejoin(n *testcluster.Node) {
	c.T.Helper()
	n.Start()
	c.Must(c.AwaitReady(c.Ctx))
	wait.For(c.T, "a complete ISR", func() error {
		if p := n.Node().Image().TopicByName("t").Partitions[0]; len(p.ISR) < len(p.Replicas) {
			return fmt.Errorf("%+v", *p)
		}
		return nil
	})
}

// wantKeys reads committed records from an offset.
func (c *tieredReplicas) wantKeys(from int64, want []string) {
	c.T.Helper()
	k := c.Client("reader", kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(from)}}))
	defer k.Close()
	var got []string
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	for len(got) < len(want) && ctx.Err() == nil {
		k.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Key)) })
	}
	if !slices.Equal(got, want) {
		c.T.Errorf("read %q, want %q", got, want)
	}
}

// wantMarker checks a producer's first marker. Reading its records does not, because objects list their aborted transactions.
func (c *tieredReplicas) wantMarker(producer *kgo.Client, want kgo.TransactionEndTry) {
	c.T.Helper()
	id, _, err := producer.ProducerID(c.Ctx)
	c.Must(err)
	k := c.Client("markers", kgo.KeepControlRecords(), kgo.ConsumeTopics("t"))
	defer k.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		for r := range k.PollFetches(ctx).RecordsAll() {
			if r.Attrs.IsControl() && r.ProducerID == id {
				if commits := r.Key[3] == 1; commits != bool(want) { // the key is a version and a type
					c.T.Errorf("the marker of producer %d commits: %t, want %t", id, commits, want)
				}
				return
			}
		}
	}
	c.T.Errorf("producer %d has no marker", id)
}

func (c *tieredReplicas) wantSameState(a, b *testcluster.Node) {
	c.T.Helper()
	describe := func(l *storage.Log) string {
		written := slices.DeleteFunc(l.Epochs(), func(e storage.Epoch) bool { return e.Start == l.End() })
		return fmt.Sprintf("start %d, epochs %v, producers %v", l.Start(), written, l.Producers())
	}
	if x, y := describe(logOf(a)), describe(logOf(b)); x != y {
		c.T.Errorf("%s has %s\n%s has %s", a.Name, x, b.Name, y)
	}
}

func TestReplicasDoNotWaitForAHangingStore(t *testing.T) {
	const records, local = 40, 2
	for name, tc := range map[string]struct {
		skipsTiered string
		kept        int
	}{"from the local start": {"false", local}, "from the tiered end": {"true", records}} {
		t.Run(name, func(t *testing.T) {
			o := testcluster.Options{Properties: map[string]string{"follower.fetch.last.tiered.offset.enable": tc.skipsTiered}}
			withTieredReplicas(t, o, 3, tc.kept*largeRecord, func(c *tieredReplicas) {
				idle := c.Client("idle") // only remote records have this producer's state
				defer idle.Close()
				c.Must(idle.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
				c.fill(records)
				for _, n := range c.Nodes {
					c.awaitLog(n, "the eviction", func(l *storage.Log) bool { return l.TieredEnd() == records && l.Segments() == tc.kept })
				}
				heal := c.store.Inject(storetest.Rule{Mode: storetest.Hang})
				n := c.Node(c.partition("t").Leader)
				n.Kill()
				c.fill(1)
				c.wantKeys(records, c.values[records-1:])
				c.rejoin(n)

				n.Kill()
				n.LoseDisk()
				c.rejoin(n)
				copied := n.Counter("chronik_replication_received_bytes_total")
				if c.T.Logf("copied %.0f of %d bytes", copied, records*largeRecord); copied == 0 || copied > records*largeRecord/10 {
					c.T.Error("the replaced disk must copy at most a tenth")
				}
				n.PowerLoss()
				c.rejoin(n)
				c.wantSameState(n, c.Node(c.partition("t").Leader))
				heal()
				c.wantKeys(1, c.values)
			})
		})
	}
}

// electUnclean stops the leader, and elects a replica that was down.
func (c *tieredReplicas) electUnclean(leader, stale *testcluster.Node) {
	c.T.Helper()
	c.Must(leader.Stop())
	stale.Start()
	c.Must(c.AwaitReady(c.Ctx))
	wait.For(c.T, "the unclean election", func() error {
		result, err := c.Admin.ElectLeaders(c.Ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}})
		if stale.Node().Image().TopicByName("t").Partitions[0].Leader != stale.ID {
			return fmt.Errorf("%v, error %v", result, err)
		}
		return nil
	})
}

// A committed and an aborted transaction span the tiered end, and the new leader has neither marker.
func TestTheStoreWinsAnUncleanElection(t *testing.T) {
	for _, log := range []string{"ends early", "diverges", "lacks only the markers"} {
		t.Run(log, func(t *testing.T) {
			withTieredReplicas(t, testcluster.Options{}, 2, largeRecord, func(c *tieredReplicas) {
				replicas := c.partition("t").Replicas
				leader, stale := c.Node(replicas[0]), c.Node(replicas[1])
				var txns []*kgo.Client
				for _, id := range []string{"commits", "aborts"} {
					k := c.Client(id, kgo.TransactionalID(id))
					defer k.Close()
					c.Must(k.BeginTransaction())
					c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte(id)}).FirstErr())
					txns = append(txns, k)
				}
				c.values = []string{"commits"}
				switch log {
				case "ends early":
					c.Must(stale.Stop())
				case "diverges":
					c.Must(leader.Stop())
					other := c.Client("other")
					defer other.Close()
					for range 10 {
						c.Must(other.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: []byte("divergent")}).FirstErr())
					}
					c.electUnclean(stale, leader)
				}
				c.fill(3)
				if stale.Running() {
					c.Must(stale.Stop())
				} else {
					c.values = c.values[:3] // the active segment is lost
				}
				c.Must(txns[0].EndTransaction(c.Ctx, kgo.TryCommit))
				c.Must(txns[1].EndTransaction(c.Ctx, kgo.TryAbort))
				c.awaitLog(leader, "the eviction", func(l *storage.Log) bool { return l.LocalStart() == 4 })

				heal := c.store.Inject(storetest.Rule{Mode: storetest.Fail})
				c.electUnclean(leader, stale)
				wait.For(c.T, "the report of the failing store", func() error {
					if problems := stale.Node().Replicas().Problems(); len(problems) != 1 || problems[0].Detail == "" {
						return fmt.Errorf("problems: %v", problems)
					}
					return nil
				})
				heal()
				c.fill(1)
				c.wantKeys(0, c.values)
				c.wantMarker(txns[0], kgo.TryCommit)
				c.wantMarker(txns[1], kgo.TryAbort)
				c.rejoin(leader)
				c.wantSameState(leader, stale)
			})
		})
	}
}

func TestDeletedRemoteRecordsStayDeletedAfterAnUncleanElection(t *testing.T) {
	for _, offset := range []int64{2, 4} { // below and above the tiered end
		t.Run(fmt.Sprint(offset), func(t *testing.T) {
			withTieredReplicas(t, testcluster.Options{}, 2, largeRecord, func(c *tieredReplicas) {
				replicas := c.partition("t").Replicas
				leader, stale := c.Node(replicas[0]), c.Node(replicas[1])
				c.fill(3)
				c.Must(stale.Stop())
				c.fill(1)
				c.awaitLog(leader, "the eviction", func(l *storage.Log) bool { return l.LocalStart() == 3 })
				c.store.Inject(storetest.Rule{Mode: storetest.Hang})
				deleted, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{"t": {0: {Topic: "t", At: offset}}})
				c.Must(errors.Join(err, deleted.Error()))
				c.electUnclean(leader, stale)
				c.fill(1)
				if start := logOf(stale).Start(); start != offset {
					c.T.Errorf("the log starts at %d, want %d", start, offset)
				}
			})
		})
	}
}

func TestATieredTopicOutgrowsItsDisk(t *testing.T) {
	const capacity = 96 << 20
	withTieredReplicas(t, testcluster.Options{Capacity: capacity}, 1, -1, func(c *tieredReplicas) {
		c.fill(capacity / largeRecord)
		c.wantKeys(0, c.values)
	})
}

func TestAFollowerInTheRackIsPreferredForRemoteRecords(t *testing.T) {
	racks := []string{"a", "b", "c"}
	withTieredReplicas(t, testcluster.Options{Racks: racks}, 2, largeRecord, func(c *tieredReplicas) {
		replicas := c.partition("t").Replicas
		c.fill(3)
		c.awaitLog(c.Node(replicas[1]), "the eviction", func(l *storage.Log) bool { return l.DurableStart() == 2 })
		c.fill(1) // the follower reports its local start
		leader, err := c.Node(replicas[0]).Node().Replicas().ByID(c.id("t"), 0)
		c.Must(err)
		if got := leader.Nearest(racks[replicas[1]-1], 0); got != replicas[1] {
			c.T.Errorf("the preferred replica is %d, want %d", got, replicas[1])
		}
	})
}
