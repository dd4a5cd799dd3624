package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

const (
	topic      = "probe"
	partitions = 3 // each node leads one
	diskSize   = 2 << 30
)

// cluster is three nodes with the topic that is probed.
type cluster struct {
	*hosts.Machines
	client *kgo.Client
	admin  *kadm.Client
	many   [16]byte // the id of the topic with many partitions, once there is one
}

func newCluster(ctx context.Context, bin, logs string, tls bool) (c *cluster, err error) {
	m, err := hosts.New(proctest.Config{Bin: bin, Dir: logs, Nodes: 3, RaftTLS: tls}, diskSize)
	if err != nil {
		return nil, err
	}
	c = &cluster{Machines: m}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
			c = nil
		}
	}()
	if err := c.Start(); err != nil {
		return nil, err
	}
	if err := c.WaitReady(ctx); err != nil {
		return nil, err
	}
	if c.client, err = rig.Client(c.Bootstrap()); err != nil {
		return nil, err
	}
	c.admin = kadm.NewClient(c.client)
	two := "2"
	_, err = c.admin.CreateTopic(ctx, partitions, 3, map[string]*string{"min.insync.replicas": &two}, topic)
	return c, err
}

// Close ends everything.
func (c *cluster) Close() error {
	if c.client != nil {
		c.client.Close()
	}
	return c.Machines.Close()
}

func (c *cluster) restart(ctx context.Context, n *proctest.Node) error {
	if err := n.Start(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// restartAll stops and starts one node after another, each when the one before is in sync again.
func (c *cluster) restartAll(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := n.Stop(); err != nil {
			return fmt.Errorf("stop of node %d: %w", n.ID, err)
		}
		if err := c.restart(ctx, n); err != nil {
			return err
		}
		if _, err := c.inSync(ctx); err != nil {
			return err
		}
	}
	return nil
}

// inSync waits until every partition has all replicas in sync, and returns the topics.
func (c *cluster) inSync(ctx context.Context) (kadm.TopicDetails, error) {
	for {
		asked, cancel := context.WithTimeout(ctx, 2*time.Second)
		topics, err := c.admin.ListTopicsWithInternal(asked)
		cancel()
		whole := err == nil && len(topics[topic].Partitions) == partitions
		for _, t := range topics {
			for _, p := range t.Partitions {
				whole = whole && p.Leader > 0 && len(p.ISR) == len(p.Replicas)
			}
		}
		if whole {
			return topics, nil
		}
		if err := rig.Sleep(ctx, 20*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// longestGap returns the longest time in which a partition acknowledged no write while do ran.
func (c *cluster) longestGap(ctx context.Context, do func() error) (time.Duration, error) {
	topics, err := c.inSync(ctx)
	if err != nil {
		return 0, err
	}
	return rig.LongestGap(ctx, c.Bootstrap(), topics[topic], do)
}

// settle waits until all is well and every node leads its share, and returns a node that leads a partition: the Raft leader, or another.
func (c *cluster) settle(ctx context.Context, raft bool) (*proctest.Node, error) {
	for {
		if _, err := c.inSync(ctx); err != nil {
			return nil, err
		}
		if _, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
			return nil, err
		}
		if err := rig.Sleep(ctx, 300*time.Millisecond); err != nil {
			return nil, err
		}
		topics, err := c.inSync(ctx)
		if err != nil {
			return nil, err
		}
		leader, err := c.Leader(ctx)
		if err != nil {
			return nil, err
		}
		led := map[int32]bool{}
		for _, p := range topics[topic].Partitions {
			led[p.Leader] = true
		}
		for _, n := range c.Nodes {
			if len(led) == len(c.Nodes) && (n == leader) == raft {
				return n, nil
			}
		}
	}
}
