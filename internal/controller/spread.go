package controller

import (
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// node is a node that may get replicas.
type node struct {
	id       int32
	rack     string
	down     bool
	closed   bool          // it keeps its replicas and gets no more
	replicas int           // that it has, of the partitions that are placed together
	second   map[int32]int // of how many of them it has the second replica, by their leader
}

// nodes returns the nodes that can lead now, and those that cannot: they are fenced or shutting down, their disks are slow or nearly full and others are not,
// or they are founders that have not registered yet. Both are in the order of their ids, and leave out the nodes that accept no replicas.
func (d *decision) nodes() (up, down []node) {
	brokers := slices.DeleteFunc(slices.Clone(d.img.Brokers()), func(b *metadata.Broker) bool { return !d.img.AcceptsReplicas(b) })
	sound := slices.ContainsFunc(brokers, func(b *metadata.Broker) bool { return b.Active() && b.Sound() })
	for _, b := range brokers {
		if b.Active() && (b.Sound() || !sound) {
			up = append(up, node{id: b.ID, rack: b.Rack})
		} else {
			down = append(down, node{id: b.ID, rack: b.Rack, down: true})
		}
	}
	for _, f := range d.img.Founders() {
		if d.img.Broker(f.Node) == nil {
			down = append(down, node{id: f.Node, down: true})
		}
	}
	return up, down
}

// place assigns brokers to each of n new partitions. The leaders go round the available brokers in the order of their ids, and start at a
// random one, so that small topics are spread too.
func (d *decision) place(n, factor int) ([][]int32, *metadata.Error) {
	up, down := d.nodes()
	closed := d.img.ClosedNodes()
	switch {
	case len(closed) > 0 && (len(up) == 0 || factor > len(up)+len(down)):
		return nil, metadata.Errorf(metadata.CodeInvalidReplicationFactor, "too few nodes are available for a replication factor of %d, "+
			"because nodes %v are cordoned or draining; run 'chronik-server node uncordon', or add a node", factor, closed)
	case len(up) == 0:
		return nil, metadata.Errorf(metadata.CodeInvalidReplicationFactor,
			"cannot place partitions: all %d registered brokers are fenced or shutting down", len(d.img.Brokers()))
	case factor > len(up)+len(down):
		nodes := "1 node"
		if n := len(up) + len(down); n > 1 {
			nodes = fmt.Sprint(n, " nodes")
		}
		return nil, metadata.Errorf(metadata.CodeInvalidReplicationFactor, "a replication factor of %d was requested, but the cluster has only %s", factor, nodes)
	}
	start := d.env.Intn(len(up))
	all := slices.Concat(up[start:], up[:start], down)
	replicas := make([][]int32, n)
	for i := range replicas {
		leader := i % len(up)
		replicas[i] = extend(all, append(make([]int32, 0, factor), all[leader].id), leader, i/len(up), factor)
		count(all, replicas[i], 1)
	}
	return replicas, nil
}

// extend adds replicas to a partition that the given node leads, until there are as many as factor says. Each is in a rack with the fewest replicas of the
// partition, because an outage ends and a bad spread stays, and then on an available node. The second replica takes over first: among equals it is on the node that has followed
// this leader least, so that the partitions of a node that fails get different leaders. Then the node with the fewest replicas is taken, and the next
// one after the leader, in each round another.
func extend(nodes []node, replicas []int32, leader, round, factor int) []int32 {
	racks := make(map[string]int, factor)
	for i := range nodes {
		if slices.Contains(replicas, nodes[i].id) {
			racks[nodes[i].rack]++
		}
	}
	others := len(nodes) - 1
	for len(replicas) < factor {
		second := len(replicas) == 1
		var best *node
		for i := range others {
			n := &nodes[(leader+1+(round+i)%others)%len(nodes)]
			if n.closed || slices.Contains(replicas, n.id) {
				continue
			}
			if best == nil || n.before(best, racks, second, nodes[leader].id) {
				best = n
			}
		}
		if best == nil {
			break
		}
		replicas = append(replicas, best.id)
		racks[best.rack]++
	}
	return replicas
}

// count takes account of a partition with these replicas; by is -1 to forget it.
func count(nodes []node, replicas []int32, by int) {
	for i := range nodes {
		n := &nodes[i]
		at := slices.Index(replicas, n.id)
		if at < 0 {
			continue
		}
		n.replicas += by
		if at == 1 {
			if n.second == nil {
				n.second = map[int32]int{}
			}
			n.second[replicas[0]] += by
		}
	}
}

// before reports whether n is a better place than other for a further replica of a partition of leader that has replicas in racks.
func (n *node) before(other *node, racks map[string]int, second bool, leader int32) bool {
	switch {
	case racks[n.rack] != racks[other.rack]:
		return racks[n.rack] < racks[other.rack]
	case n.down != other.down:
		return other.down
	case second && n.second[leader] != other.second[leader]:
		return n.second[leader] < other.second[leader]
	}
	return n.replicas < other.replicas
}
