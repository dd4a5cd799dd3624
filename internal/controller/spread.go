package controller

import (
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// node is the placement state of a node that may get replicas.
type node struct {
	id       int32
	rack     string
	down     bool
	closed   bool          // the node keeps its replicas but gets no new ones
	replicas int           // the node's replicas among the partitions passed to count
	second   map[int32]int // by leader id, how many of the counted partitions have their second replica here
}

// nodes returns the nodes that accept replicas, split by whether they can lead now. A node cannot lead if it is
// fenced or shutting down, or if it is an initial voter that has not registered. A node with an unhealthy disk
// can lead only if no active node that accepts replicas has a healthy one. Within each list, the registered
// nodes are sorted by id.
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
	for _, f := range d.img.InitialVoters() {
		if d.img.Broker(f.Node) == nil {
			down = append(down, node{id: f.Node, down: true})
		}
	}
	return up, down
}

// place returns a list of factor brokers for each of n new partitions. Leaders are assigned round-robin to the
// brokers that can lead, in the order of their ids. The first leader is random, so that small topics are spread
// too.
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

// extend adds replicas to a partition that nodes[leader] leads, until it has factor replicas or no node is left.
// In order of priority, it prefers a node that:
//
//  1. is in the rack with the fewest replicas of the partition, even if it is down, because an outage is
//     temporary but a poor rack distribution is permanent;
//  2. is not down;
//  3. for the second replica, which takes over first, is least often second to this leader, so that the
//     partitions of a failed node get different leaders;
//  4. has the fewest replicas;
//  5. comes next after the leader, at an offset that changes with each round.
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

// count adds a partition with these replicas to the totals of nodes, or subtracts it if by is -1.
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

// before reports whether n is a better place than other for the next replica of a partition, by rules 1 to 4 of
// extend. racks counts the partition's replicas by rack, and second is true for the second replica.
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
