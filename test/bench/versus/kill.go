package versus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	probed     = "probed"
	partitions = 3 // each node leads one
)

// process is a node of either broker.
type process interface {
	Kill9()
	Start() error
}

// cluster is three nodes of a broker.
type cluster struct {
	addr  string
	nodes []process     // in the order of their ids, from 1 on
	watch time.Duration // after a kill: longer than it takes until there is another leader
}

func newCluster[N process](addr string, nodes []N, watch time.Duration) *cluster {
	c := &cluster{addr: addr, watch: watch}
	for _, n := range nodes {
		c.nodes = append(c.nodes, n)
	}
	return c
}

// kill measures how long a partition takes no writes after the node that leads it was killed. Both brokers begin anew, so that the node that returns has
// no logs of earlier loads to look through.
func (b *bench) kill(ctx context.Context) error {
	ours, kafka, err := b.both(ctx, 3)
	if err != nil {
		return err
	}
	defer ours.Stop()
	defer kafka.Stop()
	clusters := []*cluster{newCluster(ours.Addr, ours.Nodes, 2*time.Second), newCluster(kafka.Addr, kafka.Cluster.Nodes, 20*time.Second)}
	var gaps [2][]float64
	for range b.Rounds {
		for i, c := range clusters {
			gap, err := c.gap(ctx)
			if err != nil {
				return err
			}
			gaps[i] = append(gaps[i], gap.Seconds()*1000)
		}
	}
	b.Report.Ratio("Write pause after kill -9 of a partition leader, relative to Kafka", rig.Ratio{Of: gaps[0], To: gaps[1], Unit: "ms"})
	return nil
}

// gap kills a leader, and starts it again at the end.
func (c *cluster) gap(ctx context.Context) (time.Duration, error) {
	client, err := rig.Client(strings.Split(c.addr, ","))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	topic, leader, err := c.victim(ctx, kadm.NewClient(client))
	if err != nil {
		return 0, err
	}
	n := c.nodes[leader-1]
	gap, err := rig.LongestGap(ctx, strings.Split(c.addr, ","), topic, func() error {
		n.Kill9()
		return rig.Sleep(ctx, c.watch)
	})
	if err != nil {
		return 0, err
	}
	return gap, n.Start()
}

// victim returns a partition and its leader, which does not lead the metadata log too, when all replicas are in sync.
func (c *cluster) victim(ctx context.Context, adm *kadm.Client) (topic kadm.TopicDetail, leader int32, err error) {
	two := "2"
	if _, err := adm.CreateTopic(ctx, partitions, 3, map[string]*string{"min.insync.replicas": &two}, probed); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return topic, 0, err
	}
	for {
		if topic, err = rig.InSync(ctx, adm, probed, partitions, 3); err != nil {
			return topic, 0, err
		}
		controller, err := proctest.QuorumLeader(ctx, strings.Split(c.addr, ",")[0], "__cluster_metadata")
		if err != nil {
			return topic, 0, fmt.Errorf("who leads the metadata log: %w", err)
		}
		for i, p := range topic.Partitions {
			if p.Leader != controller {
				topic.Partitions = kadm.PartitionDetails{i: p}
				return topic, p.Leader, nil
			}
		}
		if _, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
			return topic, 0, err
		}
		if err := rig.Sleep(ctx, 100*time.Millisecond); err != nil {
			return topic, 0, err
		}
	}
}
