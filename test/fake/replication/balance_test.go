package replication

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	"github.com/chronik-stream/chronik/test/harness/operator"
)

// balancedCluster is a cluster that starts with three nodes and grows.
type balancedCluster struct{ *testcluster.Fixture }

func withBalancer(t *testing.T, o testcluster.Options, test func(c *balancedCluster)) {
	testcluster.Run(t, func(t *testing.T) {
		o.InitialVoters, o.Timeout = 3, 20*time.Minute
		o.ClientOptions = []kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression())}
		c := &balancedCluster{testcluster.NewFixture(t, o)}
		c.StartNodes(c.Nodes[:3]...)
		test(c)
	})
}

var manualBalance = map[string]string{"cluster.balance.auto": "false"}

func (c *balancedCluster) await(what string, done func() bool) {
	c.T.Helper()
	for end := time.Now().Add(3 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			status, err := operator.Status(c.Ctx, c.Kafka)
			c.T.Fatalf("timed out waiting for %s: %v, %v", what, status, err)
		}
	}
}

func (c *balancedCluster) start(ids ...int32) {
	c.T.Helper()
	for _, id := range ids {
		c.Nodes[id-1].Start()
	}
	c.await("nodes to start", func() bool {
		return !slices.ContainsFunc(ids, func(id int32) bool { return !c.Nodes[id-1].Ready() })
	})
}

// kill kills a node and waits until it is fenced.
func (c *balancedCluster) kill(id int32) {
	c.Nodes[id-1].Kill()
	c.await("the node to be fenced", func() bool { return c.Image().Broker(id).Fenced })
}

func (c *balancedCluster) status() (s *clusterv1.BalanceStatus) {
	c.T.Helper()
	c.await("the status", func() bool {
		var err error
		s, err = operator.Status(c.Ctx, c.Kafka)
		return err == nil
	})
	return s
}

func (c *balancedCluster) idle() {
	c.T.Helper()
	c.await("the balancer", func() bool { return operator.Idle(c.status()) })
}

func (c *balancedCluster) waitsFor(reason string) {
	c.T.Helper()
	c.await("the reason "+reason, func() bool { return strings.Contains(strings.Join(c.status().GetAll().GetWaiting(), "\n"), reason) })
}

// create creates a topic with kib KiB in each partition.
func (c *balancedCluster) create(topic string, partitions int32, factor int16, kib int) {
	c.T.Helper()
	c.CreateTopic(topic, partitions, factor)
	var records []*kgo.Record
	for p := range partitions {
		for left := kib; left > 0; left -= 512 {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, min(left, 512)<<10)})
		}
	}
	c.Must(c.Kafka.ProduceSync(c.Ctx, records...).FirstErr())
}

func (c *balancedCluster) set(state metadata.NodeState, nodes ...int32) {
	c.T.Helper()
	c.Must(operator.SetState(c.Ctx, c.Kafka, state, nodes...))
}

func (c *balancedCluster) rebalance(unpin ...string) *clusterv1.BalancePlan {
	c.T.Helper()
	plan, err := operator.Rebalance(c.Ctx, c.Kafka, unpin...)
	c.Must(err)
	c.idle()
	return plan
}

func (c *balancedCluster) assign(topic string, partition int32, replicas ...int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, partition, replicas)
	results, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
	return errors.Join(err, results.Error())
}

func (c *balancedCluster) replicas(node int32) int {
	return c.Image().BrokerPartitionCount(node, metadata.RoleReplica)
}

func (c *balancedCluster) wantReplicas(want ...int) {
	c.T.Helper()
	var got []int
	for id := range int32(len(want)) {
		got = append(got, c.replicas(id+1))
	}
	if !slices.Equal(got, want) {
		c.T.Errorf("the nodes have %v replicas, want %v", got, want)
	}
}

// wantEvenLeaders checks the actual leaders of a topic.
func (c *balancedCluster) wantEvenLeaders(topic string, nodes int) {
	c.T.Helper()
	leads := map[int32]int{}
	for _, p := range c.Image().TopicByName(topic).Partitions {
		leads[p.Leader]++
	}
	if counts := slices.Collect(maps.Values(leads)); len(counts) != nodes || slices.Max(counts)-slices.Min(counts) > 1 {
		c.T.Errorf("the leaders of %s are %v, want them even over %d nodes", topic, leads, nodes)
	}
}

func (c *balancedCluster) controller() *testcluster.Node {
	id, _ := c.Image().Controller()
	return c.Nodes[id-1]
}

func (c *balancedCluster) gauge(name string) float64 {
	families, err := c.controller().Series().Gather()
	c.Must(err)
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	c.T.Fatalf("there is no metric %s", name)
	return 0
}

// Two drained nodes stay empty, also after a restart of the whole cluster.
func TestDrainedNodesStayEmpty(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 5}, func(c *balancedCluster) {
		c.start(4, 5)
		c.create("orders", 10, 3, 1)
		c.set(metadata.NodeDraining, 4, 5)
		c.idle()
		c.wantReplicas(10, 10, 10, 0, 0)
		c.wantEvenLeaders("orders", 3)
		c.Kill()
		c.start(1, 2, 3, 4, 5)
		c.create("later", 10, 3, 0)
		if err := c.assign("later", 0, 1, 2, 4); !errors.Is(err, kerr.InvalidReplicaAssignment) {
			c.T.Errorf("a move to a drained node: %v", err)
		}
		c.rebalance()
		c.wantReplicas(20, 20, 20, 0, 0)
	})
}

func TestANewNodeTakesItsShare(t *testing.T) {
	withBalancer(t, testcluster.Options{Nodes: 4, Properties: map[string]string{"auto.leader.rebalance.enable": "false"}}, func(c *balancedCluster) {
		c.create("orders", 12, 3, 1)
		c.create("views", 8, 3, 1)
		c.start(4)
		old := c.controller() // the request outlasts the controller that has registered the node
		c.kill(old.ID)
		c.waitsFor(fmt.Sprintf("paused while node %d is down", old.ID))
		time.Sleep(20 * time.Second)
		c.wantReplicas(20, 20, 20, 0)
		c.start(old.ID)
		c.idle()
		c.wantReplicas(15, 15, 15, 15)
		if plan := c.rebalance(); plan.GetPartitions() > 0 {
			c.T.Errorf("a second rebalance moves %v", plan.GetMoves())
		}
		c.wantEvenLeaders("orders", 4)
		c.wantEvenLeaders("views", 4)
	})
}

func TestTheBalancerKeepsAnOperatorsWork(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 4, Properties: manualBalance}, func(c *balancedCluster) {
		c.create("orders", 6, 1, 1)
		c.start(4)
		time.Sleep(20 * time.Second)
		c.wantReplicas(2, 2, 2, 0)
		for _, p := range c.Image().TopicByName("orders").Partitions {
			if p.Leader == 3 {
				c.Must(c.assign("orders", p.Index, 1))
			}
		}
		c.await("the moves", func() bool { return c.replicas(3) == 0 })
		if notes := strings.Join(c.rebalance().GetNotes(), "\n"); !strings.Contains(notes, "node 3 is emptied") || !strings.Contains(notes, "--unpin") {
			c.T.Errorf("the plan has the notes %q", notes)
		}
		c.wantReplicas(2, 2, 0, 2) // node 1 has kept the two that were moved by hand
		for _, p := range c.Image().TopicByName("orders").Partitions {
			if p.Pinned != (p.Leader == 1) {
				c.T.Errorf("partition %d is on %v, pinned: %v", p.Index, p.Replicas, p.Pinned)
			}
		}
		c.set(metadata.NodeDraining, 1) // a drain needs them
		c.idle()
		c.wantReplicas(0, 3, 0, 3)
		c.set(metadata.NodeActive, 3)
		c.rebalance("*")
		c.wantReplicas(0, 2, 2, 2)
		for _, p := range c.Image().TopicByName("orders").Partitions {
			if p.Pinned {
				c.T.Errorf("partition %d is still pinned", p.Index)
			}
		}
	})
}

func TestRemoveALiveControllerAndADeadVoter(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 5, Properties: manualBalance}, func(c *balancedCluster) {
		c.start(4, 5)
		c.create("orders", 10, 3, 1)
		live := c.controller()
		c.set(metadata.NodeDecommissioning, live.ID)
		c.idle()
		<-live.Ended()
		if err := live.Err(); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("node %d was removed", live.ID)) {
			c.T.Errorf("the removed node exited with %v", err)
		}
		live.Kill()
		dead := live.ID%3 + 1
		c.kill(dead)
		c.set(metadata.NodeDecommissioning, dead)
		c.idle()
		if img := c.Image(); len(img.Brokers()) != 3 || len(img.RemovedNodes()) != 2 {
			c.T.Fatalf("%d brokers are left, and %v are removed", len(img.Brokers()), img.RemovedNodes())
		}
		c.wantEvenLeaders("orders", 3)
		c.kill(c.controller().ID) // the three that are left all vote
		c.create("later", 1, 2, 1)

		c.Nodes[dead-1].Start()
		<-c.Nodes[dead-1].Ended()
		c.Nodes[dead-1].Kill()
		c.Nodes[dead-1].LoseDisk()
		for _, b := range c.Image().Brokers() {
			c.Nodes[b.ID-1].Start()
		}
		c.start(dead)
		if state := c.Image().NodeState(dead); state != metadata.NodeActive {
			c.T.Errorf("the node that has joined again is %s", state)
		}
	})
}

// The drain runs at the configured rate, reports its progress, and is undone by uncordon.
func TestUncordonCancelsADrain(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 4, Properties: map[string]string{"cluster.balance.auto": "false", "replica.copy.rate": "1048576"}}, func(c *balancedCluster) {
		c.create("orders", 1, 3, 12<<10)
		c.start(4)
		c.set(metadata.NodeDraining, 3)
		time.Sleep(5 * time.Second)
		s := c.status()
		if w := s.GetDrains(); w.GetInProgress() != 1 || w.GetBytes() < 5<<20 || w.GetBytes() > 10<<20 || s.GetCopyRate() != 1<<20 {
			c.T.Errorf("after 5 s at 1 MiB/s, the status of a copy of 12 MiB is %v", s)
		}
		c.set(metadata.NodeActive, 3)
		time.Sleep(20 * time.Second)
		if p := c.Image().TopicByName("orders").Partitions[0]; !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), []int32{1, 2, 3}) || p.Pinned || p.Balancing {
			c.T.Errorf("the partition is %+v", p)
		}
	})
}

func TestImpossibleDrainsAreRejected(t *testing.T) {
	o := testcluster.Options{Nodes: 5, Racks: []string{"a", "b", "c", "a", "b"}, Capacity: 40 << 20, Properties: manualBalance}
	withBalancer(t, o, func(c *balancedCluster) {
		rejected := func(state metadata.NodeState, nodes []int32, want ...string) {
			c.T.Helper()
			before := c.Image()
			err := operator.SetState(c.Ctx, c.Kafka, state, nodes...)
			for _, text := range want {
				if err == nil || !strings.Contains(err.Error(), text) {
					c.T.Errorf("%s %v: %v, want %q", state, nodes, err, text)
				}
			}
			for _, id := range nodes {
				if now := c.Image().NodeState(id); now != before.NodeState(id) {
					c.T.Errorf("%s %v: node %d has become %s", state, nodes, id, now)
				}
			}
		}
		c.create("orders", 2, 3, 1)
		rejected(metadata.NodeDraining, []int32{1, 9}, "node 9 does not exist")
		rejected(metadata.NodeRemoved, []int32{1}, "cannot set the state")
		rejected(metadata.NodeDecommissioning, []int32{1, 2, 3}, "no node would be left")
		rejected(metadata.NodeDraining, []int32{1}, "too few nodes", "orders-0, orders-1", "topic alter orders --replication-factor 2")
		c.start(4, 5)
		rejected(metadata.NodeDraining, []int32{3}, "orders-0, orders-1 would be spread over fewer racks")

		c.set(metadata.NodeCordoned, 1, 2, 3, 5)
		c.create("large", 1, 1, 20<<10)
		c.set(metadata.NodeActive, 1)
		c.set(metadata.NodeCordoned, 4)
		c.create("other", 1, 1, 20<<10)
		rejected(metadata.NodeDraining, []int32{4}, "enough free disk space for large-0")
		c.set(metadata.NodeActive, 2, 3, 5)
		c.kill(4)
		rejected(metadata.NodeDecommissioning, []int32{4}, "the last complete copy of large:0")

		c.set(metadata.NodeDraining, 5)
		rejected(metadata.NodeDraining, []int32{5}, "already draining")
	})
}

func TestAFullDiskIsRelieved(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 3, Capacity: 32 << 20}, func(c *balancedCluster) {
		c.set(metadata.NodeCordoned, 2, 3)
		c.create("large", 3, 1, 9<<10)
		c.set(metadata.NodeActive, 2, 3)
		c.await("the balancer to start by itself", func() bool { return c.replicas(1) < 3 })
		c.idle()
		c.wantReplicas(1, 1, 1)
	})
}

// A topic that is created while the only node of a rack is down gets a replica there, and one that was placed badly
// is reported and repaired.
func TestRackSpreadComesBeforeLiveness(t *testing.T) {
	o := testcluster.Options{Nodes: 4, Racks: []string{"a", "b", "c", "a"}, Properties: manualBalance}
	withBalancer(t, o, func(c *balancedCluster) {
		const atRisk = "chronik_partitions_at_rack_risk"
		c.start(4)
		c.kill(3)
		c.create("during", 6, 3, 1)
		c.wantReplicas(3, 6, 6, 3)
		c.start(3)
		if n := c.gauge(atRisk); n != 0 {
			c.T.Errorf("%v partitions are at risk", n)
		}
		c.set(metadata.NodeCordoned, 3)
		c.create("crowded", 2, 3, 1)
		if n := c.gauge(atRisk); n != 0 {
			c.T.Errorf("%v partitions are reported although the racks allow nothing better", n)
		}
		c.set(metadata.NodeActive, 3)
		if n := c.gauge(atRisk); n != 2 {
			c.T.Errorf("%v partitions are at risk, want 2", n)
		}
		c.rebalance()
		if n := c.gauge(atRisk); n != 0 {
			c.T.Errorf("%v partitions are at risk after a rebalance", n)
		}
	})
}

func TestCordonedLogDirs(t *testing.T) {
	withBalancer(t, testcluster.Options{Nodes: 3}, func(c *balancedCluster) {
		alter := func(op kadm.IncrementalOp) {
			results, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Op: op, Name: "cordoned.log.dirs", Value: new("*")}}, 3)
			c.Must(err)
			c.Must(results[0].Err)
		}
		alter(kadm.SetConfig)
		c.create("orders", 4, 1, 0)
		c.wantReplicas(2, 2, 0)
		if result, _ := c.Admin.CreateTopic(c.Ctx, 1, -1, nil, "default"); !strings.Contains(result.ErrMessage, "nodes [3] are cordoned") {
			c.T.Errorf("a topic with three replicas: %+v", result)
		}
		if err := operator.SetState(c.Ctx, c.Kafka, metadata.NodeActive, 3); err == nil || !strings.Contains(err.Error(), "unset that property") {
			c.T.Errorf("uncordon: %v", err)
		}
		alter(kadm.DeleteConfig)
		c.create("later", 3, 1, 0)
		c.wantReplicas(3, 3, 1)
	})
}
