package monitor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// patience bounds the wait for one node.
const patience = 2 * time.Second

// Cluster is a sample of the nodes and their health.
type Cluster struct {
	Status *health.Status // nil if the user may not describe the cluster
	Nodes  []Node
	Moves  []health.Move
	Job    *Job

	source *kgo.Broker // has responded, and is tried first next time
}

// Node is a node with its load.
type Node struct {
	health.Node
	State string                        // such as serving, down or draining
	Load  *clusterv1.BalanceStatus_Node // nil if unknown
	Dirs  []Dir                         // nil unless the node has several
}

// Dir is a data directory of a node.
type Dir struct {
	Path           string
	Offline        bool
	Cordoned       bool
	Slow           bool
	Capacity, Free int64 // of its volume; not positive if unknown
}

// Job is the drain or rebalance in progress.
type Job struct {
	Title       string
	Remaining   *clusterv1.BalanceStatus_Work
	Done, Total int32 // partitions, since the job was first sampled
}

func (s sampler) cluster(ctx context.Context, previous *Cluster) (*Cluster, error) {
	source, allowed, err := s.findBroker(ctx, previous.source)
	if err != nil {
		return nil, err
	}
	c, brokers := &Cluster{source: source}, []*kgo.Broker{source}
	if !allowed {
		nodes, _, err := health.Nodes(ctx, brokers)
		c.Nodes = withLoad(nodes, nil)
		return c, err
	}
	limited, cancel := context.WithTimeout(ctx, 3*patience)
	defer cancel()
	if c.Status, err = health.Check(limited, s.kafka, brokers, patience); err != nil {
		return nil, err
	}

	// The rest is omitted if a node or the controller does not respond.
	ctx, cancel = context.WithTimeout(ctx, patience)
	defer cancel()
	var all sync.WaitGroup
	dirs := make([][]Dir, len(c.Status.Nodes))
	for i, n := range c.Status.Nodes {
		if !n.Fenced && n.Unreached == "" && n.Addr != "-" {
			all.Go(func() { dirs[i] = s.dirs(ctx, n.ID) })
		}
	}
	balance, _ := health.Balance(ctx, s.kafka)
	c.Nodes = withLoad(c.Status.Nodes, balance)
	c.Job = newJob(balance, previous.Job)
	if len(c.Status.Moving) > 0 {
		c.Moves = s.moves(ctx, brokers)
	}
	all.Wait()
	for i := range c.Nodes {
		c.Nodes[i].Dirs = dirs[i]
	}
	return c, nil
}

// dirs returns the data directories of a node that has several.
func (s sampler) dirs(ctx context.Context, node int32) (dirs []Dir) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would list every partition
	resp, err := req.RequestWith(ctx, s.kafka.Broker(int(node)))
	if err != nil || len(resp.Dirs) < 2 {
		return nil
	}
	slow, _ := health.SlowDirs(ctx, s.kafka.Broker(int(node))) // the status reports a node that does not respond
	for _, d := range resp.Dirs {
		dirs = append(dirs, Dir{
			Path: d.Dir, Offline: d.ErrorCode != 0, Cordoned: d.IsCordoned, Slow: slow[d.Dir], Capacity: d.TotalBytes, Free: d.UsableBytes,
		})
	}
	return dirs
}

// findBroker returns a broker that responds, which need not be a bootstrap server.
func (s sampler) findBroker(ctx context.Context, preferred *kgo.Broker) (_ *kgo.Broker, mayDescribe bool, err error) {
	for _, b := range slices.Concat([]*kgo.Broker{preferred}, s.kafka.SeedBrokers(), s.kafka.DiscoveredBrokers()) {
		if b == nil {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, patience)
		mayDescribe, err = client.MayDescribeCluster(limited, b)
		cancel()
		if err == nil {
			return b, mayDescribe, nil
		}
	}
	return nil, false, fmt.Errorf("no node responds: %w; check that the nodes are running", client.Cause(err))
}

func (s sampler) moves(ctx context.Context, brokers []*kgo.Broker) []health.Move {
	placement, err := health.DescribePlacement(ctx, s.kafka, brokers)
	if err != nil {
		return nil
	}
	var partitions []kadm.PartitionDetail
	for _, topic := range slices.Sorted(maps.Keys(placement.Moving)) {
		partitions = append(partitions, placement.Topics[topic].Partitions.Sorted()...)
	}
	return placement.Moves(ctx, s.admin, partitions)
}

func withLoad(nodes []health.Node, balance *clusterv1.BalanceStatus) []Node {
	loads := map[int32]*clusterv1.BalanceStatus_Node{}
	for _, n := range balance.GetNodes() {
		loads[n.GetId()] = n
	}
	list := make([]Node, len(nodes))
	for i, n := range nodes {
		state := "serving"
		switch load := loads[n.ID]; {
		case n.Fenced:
			state = "down"
		case n.Unreached != "":
			state = "unreachable"
		case metadata.NodeState(load.GetState()) != metadata.NodeActive:
			state = health.AdminState(load)
		}
		list[i] = Node{Node: n, State: state, Load: loads[n.ID]}
	}
	return list
}

func newJob(balance *clusterv1.BalanceStatus, previous *Job) *Job {
	job := &Job{Title: "Rebalancing", Remaining: balance.GetAll(), Total: balance.GetAll().GetPartitions()}
	if draining := health.Draining(balance); len(draining) > 0 {
		job.Title = "Draining node " + client.IDs(draining)
	} else if !balance.GetRebalancing() {
		return nil
	}
	if previous != nil && previous.Title == job.Title {
		job.Total = max(job.Total, previous.Total)
	}
	job.Done = job.Total - job.Remaining.GetPartitions()
	return job
}
