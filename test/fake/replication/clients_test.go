package replication

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// clientCluster is a cluster of three nodes with a client.
type clientCluster struct{ *testcluster.Fixture }

// onThreeNodes runs a test in a bubble.
func onThreeNodes(t *testing.T, o testcluster.Options, test func(t *testing.T, c *clientCluster)) {
	testcluster.Run(t, func(t *testing.T) {
		o.Nodes, o.Flush, o.RaftWrite = 3, time.Millisecond, time.Millisecond
		test(t, &clientCluster{testcluster.StartFixture(t, o)})
	})
}

// write writes records with the numbers from first on.
func (c *clientCluster) write(topic string, first, n int) {
	c.T.Helper()
	for i := range n {
		c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(first + i))}).FirstErr())
	}
}

// partition returns partition 0 of a topic as all live nodes see it.
func (c *clientCluster) partition(topic string) kadm.PartitionDetail {
	c.T.Helper()
	topics, err := c.Admin.ListTopics(c.Ctx, topic)
	c.Must(err)
	return topics[topic].Partitions[0]
}

func (c *clientCluster) id(topic string) [16]byte {
	c.T.Helper()
	topics, err := c.Admin.ListTopics(c.Ctx, topic)
	c.Must(err)
	return topics[topic].ID
}

// ask sends a request to one node, and does not try again.
func ask[R kmsg.Response](c *clientCluster, node int32, req kmsg.Request) R {
	c.T.Helper()
	for {
		resp, err := c.Kafka.Broker(int(node)).Request(c.Ctx, req)
		if err == nil {
			return resp.(R)
		}
		if c.Ctx.Err() != nil {
			c.T.Fatalf("node %d: %v", node, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (c *clientCluster) latest(node int32, topic string) (int64, int16) {
	c.T.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	rt, rp := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	rp.Timestamp = -1
	rt.Topic, rt.Partitions = topic, append(rt.Partitions, rp)
	req.ReplicaID, req.Topics = -1, append(req.Topics, rt)
	r := ask[*kmsg.ListOffsetsResponse](c, node, req).Topics[0].Partitions[0]
	return r.Offset, r.ErrorCode
}

// The latest offset never falls, and a consumer that has read everything finds that nothing was truncated.
func TestClientsAfterAnElection(t *testing.T) {
	onThreeNodes(t, testcluster.Options{}, func(t *testing.T, c *clientCluster) {
		// The controller leads next, so it learns of the election well before its follower does.
		controller, _ := c.Nodes[0].Node().Image().Controller()
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Topics = []kmsg.CreateTopicsRequestTopic{{
			Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{controller%3 + 1, controller, (controller+1)%3 + 1}}},
		}}
		c.Must(kerr.ErrorForCode(ask[*kmsg.CreateTopicsResponse](c, controller, create).Topics[0].ErrorCode))
		c.write("t", 0, 10)
		before := c.partition("t")
		for _, from := range c.Nodes { // the next leader's high watermark stands still for a while
			for _, to := range c.Nodes {
				if from != to && from.ID != before.Leader && to.ID != before.Leader {
					c.Slow(from.Name, to.Name, 50*time.Millisecond)
				}
			}
		}
		c.write("t", 10, 1)
		c.Nodes[before.Leader-1].Kill()
		unknown, known := 0, map[int32]bool{}
		for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline) && len(known) == 0; time.Sleep(time.Millisecond) {
			for _, n := range c.Nodes {
				if n.ID == before.Leader {
					continue
				}
				switch offset, code := c.latest(n.ID, "t"); {
				case code == kerr.OffsetNotAvailable.Code:
					unknown++
				case code == 0:
					known[n.ID] = true
					if offset != 11 {
						t.Errorf("node %d says that the latest offset is %d", n.ID, offset)
					}
				}
			}
		}
		if unknown == 0 || len(known) != 1 {
			t.Errorf("%d answers were OFFSET_NOT_AVAILABLE, and %v led", unknown, known)
		}
		for leader := range known {
			req := kmsg.NewPtrOffsetForLeaderEpochRequest()
			rt, rp := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
			rp.LeaderEpoch = before.LeaderEpoch
			rt.Topic, rt.Partitions = "t", append(rt.Partitions, rp)
			req.ReplicaID, req.Topics = -1, append(req.Topics, rt)
			if r := ask[*kmsg.OffsetForLeaderEpochResponse](c, leader, req).Topics[0].Partitions[0]; r.ErrorCode != 0 || r.EndOffset != 11 || r.LeaderEpoch != before.LeaderEpoch {
				t.Errorf("the epoch before ends so: %+v", r)
			}
		}
	})
}

// Below the min ISR a group goes on reading, and only its commits are refused. Clients see which replicas are eligible to lead.
func TestGroupBelowTheMinISR(t *testing.T) {
	testcluster.SkipShort(t)
	onThreeNodes(t, testcluster.Options{Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"}}, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		compact, three := "compact", "3"
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, map[string]*string{"cleanup.policy": &compact, "min.insync.replicas": &three}, group.Topic)
		c.Must(err)
		c.write("t", 0, 10)
		member := c.Client("member", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer member.Close()
		next := 0
		read := func(n int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(c.Ctx, time.Minute)
			defer cancel()
			for next < n {
				fetches := member.PollFetches(ctx)
				c.Must(fetches.Err())
				fetches.EachRecord(func(r *kgo.Record) {
					if string(r.Value) != strconv.Itoa(next) {
						t.Errorf("record %s was read, and %d was to come", r.Value, next)
					}
					next++
				})
			}
		}
		read(10)
		c.Must(member.CommitUncommittedOffsets(c.Ctx))
		time.Sleep(10 * time.Millisecond) // the followers learn that the commit is below the high watermark
		id, dead := c.id("t"), c.partition(group.Topic).Leader
		c.Nodes[dead-1].Kill()
		commit := func(offset int64) int16 {
			t.Helper()
			leader := c.leaderOtherThan(dead, group.Topic)
			req := kmsg.NewPtrOffsetCommitRequest()
			rt, rp := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
			rp.Offset = offset
			rt.Topic, rt.TopicID, rt.Partitions = "t", id, append(rt.Partitions, rp)
			req.Group, req.Topics = "other", append(req.Topics, rt)
			return ask[*kmsg.OffsetCommitResponse](c, leader, req).Topics[0].Partitions[0].ErrorCode
		}
		began := time.Now()
		for code := commit(1); code != kerr.CoordinatorNotAvailable.Code; code = commit(1) {
			if code != kerr.NotCoordinator.Code && code != kerr.CoordinatorLoadInProgress.Code || time.Since(began) > 10*time.Second {
				t.Fatalf("a commit below the min ISR gets %v", kerr.ErrorForCode(code))
			}
			time.Sleep(time.Millisecond)
		}
		offsets, err := c.Admin.FetchOffsets(c.Ctx, "g")
		c.Must(err)
		if o, _ := offsets.Lookup("t", 0); o.At != 10 || o.Err != nil {
			t.Errorf("the committed offset is %+v", o)
		}
		c.write("t", 10, 10)
		read(20)
		time.Sleep(time.Minute) // sessions end without heartbeats
		c.write("t", 20, 10)
		read(30)

		describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
		dt := kmsg.NewDescribeTopicPartitionsRequestTopic()
		dt.Topic = group.Topic
		describe.Topics, describe.ResponsePartitionLimit = append(describe.Topics, dt), 10
		p := ask[*kmsg.DescribeTopicPartitionsResponse](c, c.leaderOtherThan(dead, group.Topic), describe).Topics[0].Partitions[0]
		if gone := []int32{dead}; !slices.Equal(p.EligibleLeaderReplicas, gone) || !slices.Equal(p.OfflineReplicas, gone) || len(p.ISR) != 2 || len(p.LastKnownELR) != 0 {
			t.Errorf("with node %d down: %+v", dead, p)
		}
		if offline := c.partition(group.Topic).OfflineReplicas; !slices.Equal(offline, []int32{dead}) {
			t.Errorf("offline replicas %v, and node %d is down", offline, dead)
		}

		c.Nodes[dead-1].Start()
		c.Must(c.AwaitReady(c.Ctx))
		for began := time.Now(); commit(1) != 0; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatal("a minute after the node is back, commits are refused")
			}
		}
		c.Must(member.CommitUncommittedOffsets(c.Ctx))
	})
}

// Two of three nodes are down, so that nothing can be committed. Groups are read nevertheless, and their members stay when the nodes return.
func TestGroupWithoutAMajority(t *testing.T) {
	testcluster.SkipShort(t)
	onThreeNodes(t, testcluster.Options{Properties: map[string]string{"group.initial.rebalance.delay.ms": "0"}}, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		c.write("t", 0, 10)
		member := c.Client("member", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		defer member.Close()
		fetches := member.PollFetches(c.Ctx)
		c.Must(fetches.Err())
		c.Must(member.CommitUncommittedOffsets(c.Ctx))
		id, generation := member.GroupMetadata()
		topic := c.id("t")
		found := kmsg.NewPtrFindCoordinatorRequest()
		found.CoordinatorKey, found.CoordinatorKeys = "g", []string{"g"}
		at := ask[*kmsg.FindCoordinatorResponse](c, 1, found).Coordinators[0].NodeID
		for _, n := range c.Nodes {
			if n.ID != at {
				n.Kill()
			}
		}
		time.Sleep(3 * time.Second) // the node knows that it is alone

		commit := kmsg.NewPtrOffsetCommitRequest()
		ct, cp := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
		ct.Topic, ct.TopicID, ct.Partitions = "t", topic, append(ct.Partitions, cp)
		commit.Group, commit.MemberID, commit.Generation, commit.Topics = "g", id, generation, append(commit.Topics, ct)
		if code := ask[*kmsg.OffsetCommitResponse](c, at, commit).Topics[0].Partitions[0].ErrorCode; code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("a commit gets %v", kerr.ErrorForCode(code))
		}
		for range 120 { // longer than any timeout of the group
			began := time.Now()
			beat := kmsg.NewPtrHeartbeatRequest()
			beat.Group, beat.MemberID, beat.Generation = "g", id, generation
			if code := ask[*kmsg.HeartbeatResponse](c, at, beat).ErrorCode; code != 0 || time.Since(began) > time.Second {
				t.Fatalf("a heartbeat gets %v after %v", kerr.ErrorForCode(code), time.Since(began))
			}
			time.Sleep(time.Second)
		}
		for _, n := range c.Nodes {
			if n.ID != at {
				n.Start()
			}
		}
		c.Must(c.AwaitReady(c.Ctx))
		c.Must(member.CommitUncommittedOffsets(c.Ctx))
		if _, now := member.GroupMetadata(); now != generation {
			t.Errorf("the group has rebalanced: generation %d after %d", now, generation)
		}
	})
}

// leaderOtherThan waits until another node leads partition 0 of a topic.
func (c *clientCluster) leaderOtherThan(node int32, topic string) int32 {
	c.T.Helper()
	for {
		if p := c.partition(topic); p.Leader >= 0 && p.Leader != node {
			return p.Leader
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// readers counts the batches that a client reads, by the node that they come from.
type readers struct {
	mu sync.Mutex
	by map[int32]int
}

func (r *readers) OnFetchBatchRead(meta kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.by[meta.NodeID]++
}

func (r *readers) take() map[int32]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	by := r.by
	r.by = map[int32]int{}
	return by
}

// A consumer reads from the replica in its rack, and from another one while that is down.
func TestConsumersReadInTheirRack(t *testing.T) {
	o := testcluster.Options{Racks: []string{"a", "b", "c"}, Properties: map[string]string{"replica.selector.class": config.RackAwareSelector}}
	onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
		c.CreateTopic("t", 1, 3)
		leader := c.partition("t").Leader
		near := leader%3 + 1
		counts := &readers{by: map[int32]int{}}
		k := c.Client("consumer", kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Rack(o.Racks[near-1]), kgo.WithHooks(counts),
			kgo.RecheckPreferredReplicaInterval(5*time.Second)) // until then the client waits for a replica that is down
		defer k.Close()
		next := 0
		step := func(n int) map[int32]int {
			t.Helper()
			c.write("t", next, n)
			for end := next + n; next < end; {
				fetches := k.PollFetches(c.Ctx)
				c.Must(fetches.Err())
				fetches.EachRecord(func(r *kgo.Record) {
					if string(r.Value) != strconv.Itoa(next) {
						t.Errorf("record %s was read, and %d was to come", r.Value, next)
					}
					next++
				})
			}
			return counts.take()
		}
		step(10)
		if by := step(100); len(by) != 1 || by[near] == 0 {
			t.Errorf("the consumer is in the rack of node %d, and read from %v", near, by)
		}
		c.Nodes[near-1].Kill()
		if by := step(100); by[near] != 0 || len(by) == 0 {
			t.Errorf("while node %d was down, the consumer read from %v", near, by)
		}

		// Who has a replica's id and is no member of the cluster reads nothing.
		fetch := kmsg.NewPtrFetchRequest()
		ft, fp := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		ft.Topic, ft.TopicID, ft.Partitions = "t", c.id("t"), append(ft.Partitions, fp)
		fetch.ReplicaID, fetch.ReplicaState.ID, fetch.Topics, fetch.MaxBytes = near, near, append(fetch.Topics, ft), 1<<20
		r := ask[*kmsg.FetchResponse](c, c.leaderOtherThan(near, "t"), fetch).Topics[0].Partitions[0]
		if r.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(r.RecordBatches) > 0 {
			t.Errorf("a fetch as replica %d: %v, %d bytes", near, kerr.ErrorForCode(r.ErrorCode), len(r.RecordBatches))
		}
	})
}
