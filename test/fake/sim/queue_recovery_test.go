package sim

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// move reassigns the queue's partition, and waits until that has finished. Node 3 must run.
func (q *jobQueue) move(replicas ...int32) {
	q.t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(jobs, 0, replicas)
	results, err := kadm.NewClient(q.k).AlterPartitionAssignments(q.ctx, req)
	q.must(err)
	q.must(results.Error())
	q.await(fmt.Sprint(replicas), func() (any, error) { return q.topic().Partitions[0].Replicas, nil })
}

func (q *jobQueue) topic() *metadata.Topic { return q.c.Nodes[2].Node().Image().TopicByName(jobs) }

func (q *jobQueue) produceN(n int) { q.produce(slices.Repeat([]string{"job"}, n)...) }

func (q *jobQueue) resetTo(offset int64) (*kmsg.AlterShareGroupOffsetsResponse, error) {
	req := kmsg.AlterShareGroupOffsetsRequest{GroupID: jobs, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: jobs, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
	k := q.c.Client(clientHost)
	defer k.Close()
	return req.RequestWith(q.ctx, k)
}

func TestQueueAfterALostTail(t *testing.T) {
	testcluster.SkipShort(t)
	for name, written := range map[string]int{"shorter": 5, "regrown": 30} {
		t.Run(name, func(t *testing.T) {
			withJobQueue(t, 3, func(q *jobQueue) {
				q.move(1, 2)
				q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, "unclean.leader.election.enable", "true"))
				q.produceN(10)
				q.acknowledge(10, kgo.AckAccept)
				q.c.Nodes[1].Kill()
				q.produceN(20)
				q.acknowledge(20, kgo.AckAccept)
				q.awaitStart(30)

				q.c.Nodes[0].Kill()
				q.c.Nodes[1].Start()
				q.produceN(written)
				q.awaitStart(10) // the lag is right before any consumer returns
				q.acknowledge(written, kgo.AckAccept)
				q.awaitStart(10 + written)
			})
		})
	}
}

// The second unclean election brings back records that the group has never received, at offsets that it has settled. The
// log in between no longer shows where its epoch started.
func TestQueueAfterALostTailReturns(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		q.move(1, 2)
		q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, "unclean.leader.election.enable", "true"))
		q.produceN(10)
		q.acknowledge(10, kgo.AckAccept)
		q.c.Nodes[1].Kill()
		q.produceN(20)

		q.c.Nodes[0].Kill()
		q.c.Nodes[1].Start()
		q.produceN(4)
		q.acknowledge(4, kgo.AckAccept)
		var before kadm.Offsets
		before.AddOffset(jobs, 0, 13, -1)
		deleted, err := kadm.NewClient(q.k).DeleteRecords(q.ctx, before)
		q.must(err)
		q.must(deleted.Error())
		q.produceN(1)
		q.acknowledge(1, kgo.AckAccept)
		q.awaitStart(15)

		q.c.Nodes[1].Kill()
		q.c.Nodes[0].Start()
		q.awaitStart(10)
		q.acknowledge(20, kgo.AckAccept)
		q.awaitStart(30)
	})
}

// The leader has just restarted, so the coordinator's first request for its epochs may fail.
func TestAResetStoresTheEpochsOfARestartedLeader(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		q.move(1, 2)
		q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, "unclean.leader.election.enable", "true"))
		q.produceN(10)
		q.acknowledge(10, kgo.AckAccept)
		q.c.Nodes[1].Kill()
		q.produceN(20)

		q.c.Nodes[0].Kill()
		q.c.Nodes[1].Start()
		q.produceN(5)
		q.await("reset", func() (any, error) {
			resp, err := q.resetTo(15)
			if err != nil {
				return nil, err
			}
			return "reset", kerr.ErrorForCode(resp.ErrorCode)
		})
		q.awaitStart(15)

		q.c.Nodes[1].Kill()
		q.c.Nodes[0].Start()
		q.awaitStart(10)
	})
}

// The coordinator repeats a failed reset after an unclean election has given its offset to a new record.
func TestARepeatedResetDetectsALostTail(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		q.move(1, 2)
		q.must(q.set(kmsg.ConfigResourceTypeTopic, jobs, "unclean.leader.election.enable", "true"))
		q.produceN(8)
		q.acknowledge(8, kgo.AckAccept)
		q.produceN(2)
		q.must(q.set(kmsg.ConfigResourceTypeTopic, metadata.ShareGroupStateTopic, "min.insync.replicas", "3"))
		q.c.Nodes[1].Kill()
		q.produceN(20)
		q.await("will retry", func() (any, error) {
			resp, err := q.resetTo(30)
			if err != nil || resp.ErrorMessage == nil {
				return nil, err
			}
			return *resp.ErrorMessage, nil
		})

		q.c.Nodes[0].Kill()
		q.c.Nodes[1].Start()
		q.produceN(25)
		q.c.Nodes[0].Start()
		q.awaitStart(10)
	})
}

func TestAResetNeedsALeader(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		q.move(1, 2)
		q.produceN(10)
		q.c.Nodes[1].Kill()
		q.produceN(20)
		q.c.Nodes[0].Kill()
		q.c.Nodes[1].Start()
		q.await("LEADER_NOT_AVAILABLE", func() (any, error) {
			resp, err := q.resetTo(30)
			if err != nil || len(resp.Topics) == 0 {
				return nil, err
			}
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode), nil
		})
	})
}

func TestShareLocksSurviveAFollowerMove(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		k := q.c.Client(clientHost, kgo.ShareGroup(jobs), kgo.ConsumeTopics(jobs), kgo.FetchMaxWait(100*time.Millisecond),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
				if err := results.Error(); err != nil {
					q.t.Errorf("acknowledgement: %v", err)
				}
			}))
		defer k.Close()
		for i, follower := range []int32{2, 3} {
			q.produceN(1)
			locked := k.PollFetches(q.ctx).Records()
			if len(locked) != 1 || locked[0].Offset != int64(i) {
				q.t.Fatalf("received %v, want offset %d", locked, i)
			}
			q.move(1, follower)
			locked[0].Ack(kgo.AckAccept)
			q.must(k.FlushAcks(q.ctx))
		}
		q.move(2, 3) // a clean election loses nothing
		q.awaitStart(2)
	})
}

func TestQueueWithoutItsState(t *testing.T) {
	testcluster.SkipShort(t)
	withJobQueue(t, 3, func(q *jobQueue) {
		q.produceN(3)
		_, err := kadm.NewClient(q.k).CreatePartitions(q.ctx, 1, jobs)
		q.must(err)
		for range 2 { // the second loss is that of restored state
			q.acknowledge(3, kgo.AckAccept)
			_, err := kadm.NewClient(q.k).DeleteTopic(q.ctx, metadata.ShareGroupStateTopic)
			q.must(err)
		}
		q.acknowledge(3, kgo.AckAccept)
		q.awaitStart(3)
		for _, partition := range []string{"0", "1"} {
			if !regexp.MustCompile(`has lost its state.* partition=` + partition).MatchString(q.c.RecentLogs()) {
				q.t.Errorf("no warning names partition %s", partition)
			}
		}

		// State that an operator has deleted stays deleted.
		deletion := kmsg.DeleteShareGroupOffsetsRequest{GroupID: jobs, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: jobs}}}
		deleted, err := deletion.RequestWith(q.ctx, q.k)
		q.must(err)
		q.must(kerr.ErrorForCode(deleted.ErrorCode))
		fetch := kmsg.ShareFetchRequest{
			GroupID: new(jobs), MemberID: new("former"), MaxWaitMillis: 1000, MaxBytes: 1 << 20, MaxRecords: 10,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: q.topic().ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
		}
		resp, err := fetch.RequestWith(q.ctx, q.k.Broker(1))
		q.must(err)
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode == 0 {
			q.t.Errorf("a former member acquired %v", p.AcquiredRecords)
		}
	})
}
