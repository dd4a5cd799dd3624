package replication

import (
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const reassigned = "orders"

// movingCluster is a cluster with a topic whose partitions are written to while their replicas change.
type movingCluster struct {
	*testcluster.Fixture
	acked   [][]int // by partition
	writing sync.WaitGroup
	stop    chan struct{}
}

// whileWriting runs a test on nodes with a topic whose partitions have the given replicas, the first of which leads. Each record is written with acks=all
// and sent once, so that any refusal is an error of the test. In the end what was acknowledged is there once, in order.
func whileWriting(t *testing.T, nodes int, replicas [][]int32, test func(c *movingCluster)) {
	testcluster.Run(t, func(t *testing.T) {
		c := &movingCluster{acked: make([][]int, len(replicas)), stop: make(chan struct{})}
		c.Fixture = testcluster.StartFixture(t, testcluster.Options{
			Nodes: nodes, Flush: time.Millisecond, RaftWrite: time.Millisecond, ClientOptions: []kgo.Opt{kgo.RecordRetries(0)},
		})
		c.CreateTopic(reassigned, int32(len(replicas)), 1)
		c.move(replicas)
		c.await("the first replicas", func() bool { return c.settled(replicas) })
		if _, err := c.Admin.ElectLeaders(c.Ctx, kadm.ElectPreferredReplica, nil); err != nil { // so that no move takes the leader away
			t.Fatal(err)
		}
		for p := range replicas {
			c.writing.Go(func() { c.write(int32(p)) })
		}
		time.Sleep(time.Second)
		test(c)
		time.Sleep(time.Second)
		close(c.stop)
		c.writing.Wait()
		c.read()
	})
}

// write writes records one after the other until the test is over.
func (c *movingCluster) write(p int32) {
	for n := 0; ; n++ {
		select {
		case <-c.stop:
			return
		case <-time.After(5 * time.Millisecond):
		}
		if err := c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: reassigned, Partition: p, Value: []byte(strconv.Itoa(n))}).FirstErr(); err != nil {
			c.T.Errorf("partition %d, record %d: %v", p, n, err)
			return
		}
		c.acked[p] = append(c.acked[p], n)
	}
}

// read compares what is there with what was acknowledged.
func (c *movingCluster) read() {
	reader := c.Client("client", kgo.ConsumeTopics(reassigned), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer reader.Close()
	read := make([][]int, len(c.acked))
	for p, acked := range c.acked {
		if len(acked) < 100 {
			c.T.Errorf("partition %d: %d records were acknowledged, too few to tell", p, len(acked))
		}
		for len(read[p]) < len(acked) {
			fetches := reader.PollFetches(c.Ctx)
			if err := fetches.Err(); err != nil {
				c.T.Fatalf("partition %d, %d of %d read: %v", p, len(read[p]), len(acked), err)
			}
			fetches.EachRecord(func(r *kgo.Record) {
				n, _ := strconv.Atoi(string(r.Value))
				read[r.Partition] = append(read[r.Partition], n)
			})
		}
	}
	for p := range read {
		if !slices.Equal(read[p], c.acked[p]) {
			c.T.Errorf("partition %d: %d records were acknowledged, and others were read: %v", p, len(c.acked[p]), read[p])
		}
	}
}

// move asks for other replicas of the partitions from 0 on; nil cancels a move.
func (c *movingCluster) move(replicas [][]int32) {
	c.T.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for p, list := range replicas {
		req.Assign(reassigned, int32(p), list)
	}
	answers, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
	if err == nil {
		err = answers.Error()
	}
	if err != nil {
		c.T.Fatal(err)
	}
}

func (c *movingCluster) await(what string, done func() bool) {
	c.T.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			topics, err := c.Admin.ListTopics(c.Ctx, reassigned)
			c.T.Fatalf("no end of the wait for %s: %+v, %v; on their way: %v", what, topics[reassigned].Partitions, err, c.moving())
		}
	}
}

// moving returns the partitions that are on their way to other replicas.
func (c *movingCluster) moving() (list []int32) {
	var all kadm.TopicsSet
	for p := range c.acked {
		all.Add(reassigned, int32(p))
	}
	moves, err := c.Admin.ListPartitionReassignments(c.Ctx, all)
	if err != nil {
		c.T.Fatal(err)
	}
	for _, m := range moves.Sorted() {
		list = append(list, m.Partition)
	}
	return list
}

// settled reports whether the partitions have these replicas, all in sync, and one of them as their leader.
func (c *movingCluster) settled(replicas [][]int32) bool {
	topics, err := c.Admin.ListTopics(c.Ctx, reassigned)
	if err != nil {
		return false
	}
	for i, want := range replicas {
		p := topics[reassigned].Partitions[int32(i)]
		if !slices.Equal(p.Replicas, want) || len(p.ISR) != len(want) || !slices.Contains(want, p.Leader) {
			return false
		}
	}
	return len(c.moving()) == 0
}

// A topic gets three replicas, and one again. No write is refused, although the min ISR rises to 2 with the third replica.
func TestReplicationFactorIsRaisedAndLowered(t *testing.T) {
	one, three := [][]int32{{1}, {2}, {3}}, [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}
	whileWriting(t, 3, one, func(c *movingCluster) {
		for range 2 {
			c.move(three)
			c.await("three replicas", func() bool { return c.settled(three) })
			time.Sleep(time.Second)
			c.move(one)
			c.await("one replica", func() bool { return c.settled(one) })
			time.Sleep(time.Second)
		}
	})
}

// The destination of one move dies. The other move ends, writes go on, and the first one ends when the node is back, or is cancelled.
func TestDestinationOfAMoveDies(t *testing.T) {
	before, after := [][]int32{{1, 2, 3}, {1, 2}}, [][]int32{{1, 2, 4}, {1, 3}}
	whileWriting(t, 4, before, func(c *movingCluster) {
		for _, cancelled := range []bool{true, false} {
			c.move(after)
			c.Nodes[3].Kill()
			c.await("the move to a node that is up", func() bool { return slices.Equal(c.moving(), []int32{0}) })
			time.Sleep(2 * time.Second)
			if cancelled {
				c.move([][]int32{nil})
				c.await("the old replicas", func() bool { return c.settled(before[:1]) })
			}
			c.Nodes[3].Start()
			if err := c.AwaitReady(c.Ctx); err != nil {
				c.T.Fatal(err)
			}
			if cancelled {
				answers, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{reassigned: {0: nil}})
				if err != nil || answers.Error() != kerr.NoReassignmentInProgress {
					c.T.Errorf("cancelled again: %v, %v", answers, err)
				}
				c.move(before)
				c.await("the old replicas of both", func() bool { return c.settled(before) })
			}
		}
		c.await("the new replicas", func() bool { return c.settled(after) })
	})
}
