package replication

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/operator"
)

// createOn creates a topic with one partition of kib KiB on the given nodes.
func (c *balancedCluster) createOn(topic string, kib int, replicas ...int32) {
	c.T.Helper()
	c.create(topic, 1, int16(len(replicas)), 0)
	c.Must(c.assign(topic, 0, replicas...))
	c.awaitReplicas(topic, replicas...)
	for _, b := range c.Image().Brokers() {
		if c.Image().NodeState(b.ID) == metadata.NodeEmptied {
			c.set(metadata.NodeActive, b.ID)
		}
	}
	c.grow(topic, kib)
}

func (c *balancedCluster) grow(topic string, kib int) {
	c.T.Helper()
	for ; kib > 0; kib -= 512 {
		c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Value: make([]byte, min(kib, 512)<<10)}).FirstErr())
	}
}

func (c *balancedCluster) awaitReplicas(topic string, want ...int32) {
	c.T.Helper()
	c.await("the replicas of "+topic, func() bool {
		return slices.Equal(slices.Sorted(slices.Values(c.Image().TopicByName(topic).Partitions[0].Replicas)), want)
	})
}

// throttle limits the replication of a topic to bytes per second.
func (c *balancedCluster) throttle(topic, rate string) {
	c.T.Helper()
	c.configure(topic, "follower.replication.throttled.replicas", "*")
	results, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: "follower.replication.throttled.rate", Value: &rate}})
	c.Must(err)
	c.Must(results[0].Err)
}

func (c *balancedCluster) configure(topic, name, value string) {
	c.T.Helper()
	results, err := c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	c.Must(err)
	c.Must(results[0].Err)
}

const slowRate, fullRate = "10000", "1000000000"

func TestADrainReplansWhenItsCopyNoLongerFits(t *testing.T) {
	testcluster.SkipShort(t)
	for name, remedy := range map[string]func(c *balancedCluster) (destination int32){
		"uncordon a node": func(c *balancedCluster) int32 { c.set(metadata.NodeActive, 3); return 3 },
		"add a node":      func(c *balancedCluster) int32 { c.start(4); return 4 },
		"delete data": func(c *balancedCluster) int32 {
			_, err := c.Admin.DeleteTopic(c.Ctx, "ballast")
			c.Must(err)
			return 2
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBalancer(t, testcluster.Options{Nodes: 4, Capacity: 40 << 20, Properties: manualBalance}, func(c *balancedCluster) {
				c.createOn("ballast", 20<<10, 2)
				c.createOn("orders", 6<<10, 1)
				c.throttle("orders", slowRate)
				c.set(metadata.NodeCordoned, 3)
				c.set(metadata.NodeDraining, 1)
				c.awaitReplicas("orders", 1, 2)
				c.grow("orders", 14<<10)
				c.waitsFor("enough free disk space for orders-0; run 'chronik-server node uncordon 3'")
				c.awaitReplicas("orders", 1)
				c.throttle("orders", fullRate)
				c.awaitReplicas("orders", remedy(c))
			})
		})
	}
}

// The controller gives internal topics three replicas where it can. That must not undo the remedy for too few nodes.
func TestADrainKeepsALoweredReplicationFactor(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 3, Properties: map[string]string{"offsets.topic.num.partitions": "1"}}, func(c *balancedCluster) {
		_, err := c.Admin.FetchOffsets(c.Ctx, "billing")
		c.Must(err)
		time.Sleep(5 * time.Second)
		c.Must(c.assign(metadata.OffsetsTopic, 0, 3, 1))
		c.set(metadata.NodeActive, 2)
		c.set(metadata.NodeDraining, 3)
		if more := controller.MoreReplicas(c.Image(), metadata.OffsetsTopic, 1); more != nil {
			c.T.Errorf("the controller would add replicas: %v", more)
		}
		c.awaitReplicas(metadata.OffsetsTopic, 1, 2)
	})
}

func TestAnOfflinePartitionPausesOnlyTheRebalance(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 3, Properties: manualBalance}, func(c *balancedCluster) {
		c.createOn("unrelated", 1, 3)
		c.createOn("orders", 1, 1)
		c.kill(3)
		_, err := operator.Rebalance(c.Ctx, c.Kafka)
		c.Must(err)
		c.set(metadata.NodeDraining, 1)
		c.waitsFor("'chronik-server node cordon 3'")
		c.set(metadata.NodeCordoned, 3)
		c.awaitReplicas("orders", 2)
		c.waitsFor("the rebalance is paused while partitions are below their min ISR: unrelated-0")
	})
}

func TestARebalanceFinishesWhileTopicsComeAndGo(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 3, Properties: manualBalance}, func(c *balancedCluster) {
		created := 0
		// Every plan finds node 1 nearly empty.
		churn := func() {
			for ; c.replicas(2) < 4; created++ {
				c.create("temporary-"+strconv.Itoa(created), 1, 1, 0)
			}
			for topic := range c.Image().Topics() {
				if slices.Equal(topic.Partitions[0].Replicas, []int32{1}) {
					_, err := c.Admin.DeleteTopic(c.Ctx, topic.Name)
					c.Must(err)
				}
			}
		}
		churn()
		_, err := operator.Rebalance(c.Ctx, c.Kafka)
		c.Must(err)
		c.await("the rebalance", func() bool {
			churn()
			return !c.Image().Balancer().Rebalancing
		})
		c.rebalance()
		if c.replicas(1) == 0 {
			c.T.Error("the next rebalance left node 1 empty")
		}
	})
}

// Each step follows the remedy that the status prints.
func TestTheRemediesOfAStalledDrainWork(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 5, Properties: manualBalance}, func(c *balancedCluster) {
		c.start(4, 5)
		c.createOn("orders", 6<<10, 1, 5)
		c.configure("orders", "min.insync.replicas", "2")
		c.throttle("orders", slowRate)
		c.Must(c.assign("orders", 0, 4, 5))
		c.set(metadata.NodeDraining, 1)
		c.kill(4)
		c.waitsFor("node 4 is down, so these partitions cannot move: orders-0; start the node, or cancel the moves")
		c.Must(c.assign("orders", 0))
		c.waitsFor("'chronik-server node cordon 4'")
		c.set(metadata.NodeCordoned, 4)
		c.waitsFor("node 2 is not catching up")
		c.kill(5)
		c.throttle("orders", fullRate)
		c.waitsFor("'chronik-server node drain 5'")
		c.set(metadata.NodeDraining, 5)
		c.awaitReplicas("orders", 2, 3)
	})
}

func TestAPartialCopyDoesNotReplaceARestartingLeader(t *testing.T) {
	testcluster.SkipShort(t)
	withBalancer(t, testcluster.Options{Nodes: 3, Properties: manualBalance}, func(c *balancedCluster) {
		const records = 12
		c.createOn("orders", records*512, 1)
		c.configure("orders", "unclean.leader.election.enable", "true")
		c.throttle("orders", slowRate)
		c.set(metadata.NodeDraining, 1)
		c.awaitReplicas("orders", 1, 2)
		c.kill(1)
		time.Sleep(5 * time.Second)
		c.start(1)
		c.throttle("orders", fullRate)
		c.awaitReplicas("orders", 2)
		ends, err := c.Admin.ListEndOffsets(c.Ctx, "orders")
		c.Must(err)
		if end := ends["orders"][0]; end.Offset != records {
			c.T.Errorf("the log ends at %+v, want offset %d", end, records)
		}
	})
}
