package replication

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// cutFromPeers isolates a node from the other nodes. Clients still reach it.
func (c *clientCluster) cutFromPeers(id int32) {
	for _, other := range c.Nodes {
		if other.ID != id {
			c.Net.Between(c.Node(id).Name, other.Name, vnet.Cut)
		}
	}
}

// successor waits until another node knows that it leads a partition.
func (c *clientCluster) successor(old int32, topic string, partition int32) int32 {
	for ; ; time.Sleep(time.Millisecond) {
		c.Must(c.Ctx.Err())
		for _, n := range c.Nodes {
			if n.ID != old && n.Node().Image().TopicByName(topic).Partitions[partition].Leader == n.ID {
				return n.ID
			}
		}
	}
}

func (c *clientCluster) wantError(what string, got, want error) {
	c.T.Helper()
	if !errors.Is(got, want) {
		c.T.Errorf("%s: error %v, want %v", what, got, want)
	}
}

// commitAtSuccessor commits at the node that replaces c.coordinator.
func (c *offsetsCluster) commitAtSuccessor(id string, offset int64) {
	next := *c
	next.coordinator = c.successor(c.coordinator, group.Topic, 0)
	for next.commit(id, offset) != nil {
		time.Sleep(time.Millisecond)
	}
}

func TestAnIsolatedCoordinatorReturnsNoState(t *testing.T) {
	testcluster.SkipShort(t)
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		c.Must(c.commit("g", 10))
		c.cutFromPeers(c.coordinator)
		c.commitAtSuccessor("g", 20)
		_, err := c.fetch("g")
		c.wantError("OffsetFetch", err, kerr.NotCoordinator)
		found := ask[*kmsg.FindCoordinatorResponse](c.clientCluster, c.coordinator, &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}})
		c.wantError("FindCoordinator", kerr.ErrorForCode(found.Coordinators[0].ErrorCode), kerr.CoordinatorNotAvailable)
		listed := ask[*kmsg.ListGroupsResponse](c.clientCluster, c.coordinator, kmsg.NewPtrListGroupsRequest())
		c.wantError("ListGroups", kerr.ErrorForCode(listed.ErrorCode), kerr.CoordinatorNotAvailable)
		if got := c.exported(); len(got) > 0 {
			t.Errorf("the metrics have the stale offsets %v", got)
		}
	})
}

// A planned election does not wait for the lease of the old coordinator, which here is slow to store the result.
func TestACoordinatorThatMissesAnElectionReturnsNoState(t *testing.T) {
	testcluster.SkipShort(t)
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		controller, _ := c.Nodes[0].Node().Image().Controller()
		old, third := controller%3+1, (controller+1)%3+1
		prefer := func(replicas ...int32) {
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
				Topic: group.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
			}}
			resp := ask[*kmsg.AlterPartitionAssignmentsResponse](c.clientCluster, controller, req)
			c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
		}
		prefer(old, controller, third)
		ask[*kmsg.ElectLeadersResponse](c.clientCluster, controller, kmsg.NewPtrElectLeadersRequest())
		time.Sleep(time.Second)
		c.coordinator = old
		c.Must(c.commit("g", 10))

		c.Node(old).OnRaftWrite(func() error { time.Sleep(250 * time.Millisecond); return nil })
		moved := make(chan struct{})
		go func() { defer close(moved); prefer(third, controller) }()
		c.commitAtSuccessor("g", 20)
		if c.Node(old).Node().Image().TopicByName(group.Topic).Partitions[0].Leader != old {
			t.Error("void: the old coordinator already knows its successor")
		}
		_, err := c.fetch("g")
		c.wantError("OffsetFetch", err, kerr.NotCoordinator)
		<-moved
	})
}

// In transaction version 1, the commit of the next transaction looks like a repetition to the old coordinator.
func TestAnIsolatedCoordinatorAcknowledgesNoRepeatedCommit(t *testing.T) {
	testcluster.SkipShort(t)
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		p := c.producer(4)
		defer p.client.Close()
		c.Must(p.send(1))
		p.end(true)
		topic := c.Nodes[0].Node().Image().TopicByName(metadata.TransactionStateTopic)
		old := topic.Partitions[coordinator.PartitionFor("txn", int32(len(topic.Partitions)))].Leader
		repeat := func() error {
			req := &kmsg.EndTxnRequest{TransactionalID: "txn", ProducerID: p.id, ProducerEpoch: p.epoch, Commit: true}
			resp, err := req.RequestWith(c.Ctx, p.client.Broker(int(old)))
			c.Must(err)
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		c.Must(repeat())
		c.cutFromPeers(old)
		c.wantError("EndTxn", repeat(), kerr.NotCoordinator)
	})
}

// The deadline, in fake time, is far below the clients' request timeouts and metadata age.
func TestClientsLeaveAnIsolatedLeader(t *testing.T) {
	testcluster.SkipShort(t)
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		leader := c.Node(c.partition("t").Leader)
		k := c.Client("client", kgo.SeedBrokers(leader.Addr()))
		defer k.Close()
		reader := c.Client("consumer", kgo.SeedBrokers(leader.Addr()), kgo.ConsumeTopics("t"))
		defer reader.Close()
		roundTrip := func() {
			ctx, cancel := context.WithTimeout(c.Ctx, 2500*time.Millisecond)
			defer cancel()
			c.Must(k.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())
			c.Must(reader.PollFetches(ctx).Err())
			c.Must(ctx.Err())
		}
		roundTrip()
		c.cutFromPeers(leader.ID)
		began := time.Now()
		roundTrip()
		t.Logf("the clients moved after %v", time.Since(began))

		// The node may be the only survivor, so its records stay readable.
		for _, n := range c.Nodes {
			if n != leader {
				c.Net.Between("rescuer", n.Name, vnet.Refuse)
			}
		}
		rescuer := c.Client("rescuer", kgo.SeedBrokers(leader.Addr()), kgo.ConsumeTopics("t"))
		defer rescuer.Close()
		c.Must(rescuer.PollFetches(c.Ctx).Err())
	})
}

func TestACoordinatorOverridesAnEpochFromAnAdminClient(t *testing.T) {
	testcluster.SkipShort(t)
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		p := c.producer(5)
		defer p.client.Close()
		req := &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: p.id, ProducerEpoch: p.epoch, CoordinatorEpoch: 1000,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: group.Topic, Partitions: []int32{0}}},
		}}}
		resp := ask[*kmsg.WriteTxnMarkersResponse](c.clientCluster, c.coordinator, req)
		c.Must(kerr.ErrorForCode(resp.Markers[0].Topics[0].Partitions[0].ErrorCode))
		c.Must(p.send(7))
		p.end(true)
		c.wantStable(7, nil)
	})
}
