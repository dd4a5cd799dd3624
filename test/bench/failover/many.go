package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	manyTopic = "many"
	many      = 2000
)

// manyPartitions returns how long it takes until each of many partitions that the node led has acknowledged a write after the fault.
func manyPartitions(ctx context.Context, c *cluster, n *proctest.Node, fault func() error) (time.Duration, error) {
	if c.many == [16]byte{} {
		if err := c.createMany(ctx, n); err != nil {
			return 0, err
		}
	}
	if err := c.leadMany(ctx, n); err != nil {
		return 0, err
	}
	batch, err := rig.OneRecord()
	if err != nil {
		return 0, err
	}
	if _, err := c.writeMany(ctx, batch, c.Nodes); err != nil {
		return 0, err
	}
	// A second after the first records of a leader epoch each log writes a file. That is no part of the fault.
	if err := rig.Sleep(ctx, 5*time.Second); err != nil {
		return 0, err
	}
	if err := fault(); err != nil {
		return 0, err
	}
	return c.writeMany(ctx, batch, slices.DeleteFunc(slices.Clone(c.Nodes), func(other *proctest.Node) bool { return other == n }))
}

// writeMany asks nodes to write to each of many partitions, until all have acknowledged it, and returns how long that took.
func (c *cluster) writeMany(ctx context.Context, batch []byte, nodes []*proctest.Node) (time.Duration, error) {
	began := time.Now()
	var mu sync.Mutex
	left := map[int32]bool{}
	for i := range int32(many) {
		left[i] = true
	}
	var asking sync.WaitGroup
	for _, n := range nodes {
		asking.Go(func() {
			for ctx.Err() == nil {
				mu.Lock()
				missing := slices.Sorted(maps.Keys(left))
				mu.Unlock()
				if len(missing) == 0 {
					return
				}
				resp, err := c.client.Broker(n.ID).Request(ctx, rig.ProduceRequest(manyTopic, c.many, missing, batch))
				if err == nil {
					mu.Lock()
					for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
						if p.ErrorCode == 0 {
							delete(left, p.Partition)
						}
					}
					mu.Unlock()
				}
				_ = rig.Sleep(ctx, rig.ProbeEvery)
			}
		})
	}
	asking.Wait()
	return time.Since(began), ctx.Err()
}

// createMany creates the topic.
func (c *cluster) createMany(ctx context.Context, n *proctest.Node) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 60_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = manyTopic, -1, -1
	two := "2"
	minISR := kmsg.NewCreateTopicsRequestTopicConfig()
	minISR.Name, minISR.Value = "min.insync.replicas", &two
	t.Configs = append(t.Configs, minISR)
	for i := range int32(many) {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = i, replicas(n, i)
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return fmt.Errorf("create %d partitions: %w", many, err)
	}
	c.many = resp.Topics[0].TopicID
	return nil
}

// replicas returns those of a partition that the node leads. The others follow it in turn.
func replicas(n *proctest.Node, partition int32) []int32 {
	after := []int32{int32(n.ID%3 + 1), int32((n.ID+1)%3 + 1)}
	return []int32{int32(n.ID), after[partition%2], after[1-partition%2]}
}

// leadMany makes the node the leader of all partitions of the topic.
func (c *cluster) leadMany(ctx context.Context, n *proctest.Node) error {
	var to kadm.AlterPartitionAssignmentsReq
	for i := range int32(many) {
		to.Assign(manyTopic, i, replicas(n, i))
	}
	moved, err := c.admin.AlterPartitionAssignments(ctx, to)
	if err := errors.Join(err, moved.Error()); err != nil {
		return err
	}
	for {
		topics, err := c.inSync(ctx)
		if err != nil {
			return err
		}
		led := 0
		for _, p := range topics[manyTopic].Partitions {
			if p.Leader == int32(n.ID) {
				led++
			}
		}
		if led == many {
			return nil
		}
		if _, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
			return err
		}
		if err := rig.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// groupCommits returns how long a group whose coordinator is hit cannot commit.
func groupCommits(ctx context.Context, c *cluster, n *proctest.Node, fault func() error) (time.Duration, error) {
	group := ""
	for i := 0; group == ""; i++ {
		req := kmsg.NewPtrFindCoordinatorRequest()
		name := fmt.Sprintf("group-%d", i)
		req.CoordinatorKey, req.CoordinatorKeys = name, []string{name}
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return 0, err
		}
		if at := resp.Coordinators; len(at) == 1 && at[0].ErrorCode == 0 && at[0].NodeID == int32(n.ID) {
			group = name
		}
		if i > 10_000 {
			return 0, fmt.Errorf("node %d coordinates no group", n.ID)
		}
	}
	if err := c.commit(ctx, group); err != nil {
		return 0, err
	}
	if err := fault(); err != nil {
		return 0, err
	}
	began := time.Now()
	err := c.commit(ctx, group)
	return time.Since(began), err
}

// commit commits an offset, as often as it takes.
func (c *cluster) commit(ctx context.Context, group string) error {
	for ctx.Err() == nil {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Generation = group, -1
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic = topic
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Offset = 1
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		asked, cancel := context.WithTimeout(ctx, time.Second)
		resp, err := req.RequestWith(asked, c.client)
		cancel()
		if err == nil && len(resp.Topics) == 1 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
			return nil
		}
		_ = rig.Sleep(ctx, rig.ProbeEvery)
	}
	return ctx.Err()
}
