package balancer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/controller/planner"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// measureTimeout bounds the wait for a node's disk usage. The planner treats the disk of a silent node as unknown.
const measureTimeout = 2 * time.Second

// nodeView has the properties of a node that a plan depends on, except for its disk usage.
type nodeView struct {
	id   int32
	rack string
	mode planner.Mode
	down bool
}

func viewNodes(img *metadata.Image) []nodeView {
	nodes := make([]nodeView, len(img.Brokers()))
	for i, b := range img.Brokers() {
		nodes[i] = nodeView{id: b.ID, rack: b.Rack, mode: planner.Closed, down: !b.Active()}
		switch state := img.NodeState(b.ID); {
		case state.Drains():
			nodes[i].mode = planner.Draining
		case state == metadata.NodeActive && img.AcceptsReplicas(b):
			nodes[i].mode = planner.Open
		}
	}
	return nodes
}

// replicasToDrain counts the replicas on draining nodes.
func replicasToDrain(img *metadata.Image) (replicas int) {
	for _, b := range img.Brokers() {
		if img.NodeState(b.ID).Drains() {
			replicas += img.BrokerPartitionCount(b.ID, metadata.RoleReplica)
		}
	}
	return replicas
}

// usage is the disk usage of the nodes that have responded.
type usage map[int32]nodeUsage

type nodeUsage struct {
	volume *clusterv1.DiskUsageResponse_Volume
	logs   map[metadata.ID]*clusterv1.DiskUsageResponse_Topic
}

// measure requests the disk usage of all live nodes concurrently.
func (b *Balancer) measure(ctx context.Context, img *metadata.Image, req *clusterv1.DiskUsageRequest) usage {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	brokers := img.Brokers()
	responses := make([]*clusterv1.DiskUsageResponse, len(brokers))
	var calls sync.WaitGroup
	for i, broker := range brokers {
		if !broker.Fenced {
			calls.Go(func() { responses[i], _ = b.opts.Nodes.DiskUsage(ctx, broker.ID, req) })
		}
	}
	calls.Wait()
	u := usage{}
	for i, resp := range responses {
		if resp == nil {
			continue
		}
		n := nodeUsage{resp.GetVolume(), map[metadata.ID]*clusterv1.DiskUsageResponse_Topic{}}
		for _, t := range resp.GetTopics() {
			if len(t.GetId()) == len(metadata.ID{}) && len(t.GetIndexes()) == len(t.GetBytes()) {
				n.logs[metadata.ID(t.GetId())] = t
			}
		}
		u[brokers[i].ID] = n
	}
	return u
}

// log returns the size of one replica, or 0 if it is unknown.
func (u usage) log(node int32, topic metadata.ID, partition int32) int64 {
	t := u[node].logs[topic]
	if at, found := slices.BinarySearch(t.GetIndexes(), partition); found {
		return t.GetBytes()[at]
	}
	return 0
}

// hasNoLogs reports whether a node has responded, and has no records on its disk.
func (u usage) hasNoLogs(node int32) bool {
	n, responded := u[node]
	return responded && n.volume.GetLogBytes() == 0
}

// hasLogs reports whether a node has responded, and has records on its disk.
func (u usage) hasLogs(node int32) bool { return u[node].volume.GetLogBytes() > 0 }

// size returns the size of the largest replica of a partition.
func (u usage) size(t *metadata.Topic, p *metadata.Partition) (size int64) {
	for _, node := range p.Replicas {
		size = max(size, u.log(node, t.ID, p.Index))
	}
	return size
}

// nearLimit returns the sorted ids of the nodes that have a disk near its limit.
func (u usage) nearLimit() (nodes []int32) {
	for id, n := range u {
		anyDisk := slices.ContainsFunc(u.disks(id, nil), func(d planner.Disk) bool { return planner.NearLimit(d.Used, d.Capacity) })
		if capacity := n.volume.GetCapacity(); anyDisk || planner.NearLimit(capacity-n.volume.GetFree(), capacity) {
			nodes = append(nodes, id)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// planFor plans a rebalance, which includes the drains, if img requests one. Otherwise it plans only the drains.
func planFor(img *metadata.Image, u usage) planner.Plan {
	if img.Balancer().Rebalancing {
		return planner.Rebalance(clusterOf(img, u))
	}
	return planner.Drain(clusterOf(img, u))
}

// clusterOf describes the cluster as it will be when the reassignments in progress have finished.
func clusterOf(img *metadata.Image, u usage) (c planner.Cluster) {
	adding, removing := map[int32][]replicaCopy{}, map[int32][]replicaCopy{}
	unregistered := map[int32]bool{}
	for t := range img.Topics() {
		topic := planner.Topic{Name: t.Name, Partitions: make([]planner.Partition, len(t.Partitions))}
		for i, p := range t.Partitions {
			target := p.Target()
			topic.Partitions[i] = planner.Partition{Replicas: target, Size: u.size(t, p), Disks: u.disksOf(partition{t, p}, target), Pinned: p.Pinned}
			for _, node := range p.Adding {
				adding[node] = append(adding[node], replicaCopy{partition{t, p}, node})
			}
			for _, node := range p.Removing {
				removing[node] = append(removing[node], replicaCopy{partition{t, p}, node})
			}
			for _, node := range p.Replicas {
				if img.Broker(node) == nil { // an initial voter that has not started yet
					unregistered[node] = true
				}
			}
		}
		c.Topics = append(c.Topics, topic)
	}
	for _, n := range viewNodes(img) {
		node := planner.Node{ID: n.id, Rack: n.rack, Mode: n.mode, Down: n.down, Impaired: img.Broker(n.id).DiskProblem() != ""}
		u.describe(&node, adding[n.id], removing[n.id])
		c.Nodes = append(c.Nodes, node)
	}
	for id := range unregistered {
		c.Nodes = append(c.Nodes, planner.Node{ID: id, Mode: planner.Closed, Down: true})
	}
	// A fixed order makes the plan that runs the same as the plan that was previewed.
	slices.SortFunc(c.Nodes, func(a, b planner.Node) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortFunc(c.Topics, func(a, b planner.Topic) int { return cmp.Compare(a.Name, b.Name) })
	return c
}

// describe sets the disk usage that a node will have after it has gained and lost some replicas.
func (u usage) describe(n *planner.Node, adding, removing []replicaCopy) {
	v := u[n.ID].volume
	if v.GetCapacity() <= 0 {
		return
	}
	n.Used, n.Capacity, n.Disks = v.GetCapacity()-v.GetFree(), v.GetCapacity(), u.disks(n.ID, adding)
	for _, c := range adding {
		n.Used += u.remaining(c)
	}
	for _, c := range removing {
		var disk *planner.Disk
		if at := u.diskOf(c); at >= 0 {
			disk = &n.Disks[at]
		}
		n.Release(disk, u.log(n.ID, c.topic.ID, c.Index))
	}
}

// copiesOf returns how many replicas the moves copy, and their size.
func copiesOf(moves []planner.Move) (copies int, bytes int64) {
	for _, m := range moves {
		added := len(m.Added())
		copies, bytes = copies+added, bytes+int64(added)*m.Size
	}
	return copies, bytes
}
