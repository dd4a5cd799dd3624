package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// evenNodes returns n open nodes, dealt out to the racks in turn.
func evenNodes(n, racks int) (nodes []Node) {
	for i := range n {
		nodes = append(nodes, Node{ID: int32(i + 1), Rack: fmt.Sprint("rack-", i%racks)})
	}
	return nodes
}

// randomTopics returns topics of very different sizes with so many partitions in all, placed without any care.
func randomTopics(r *rand.Rand, nodes []Node, partitions int, factor func() int) (topics []Topic) {
	for partitions > 0 {
		t := Topic{Name: fmt.Sprint("t", len(topics))}
		replicas := min(factor(), len(nodes))
		for range min(partitions, 1+r.IntN([]int{1, 6, 50, 400}[r.IntN(4)])) {
			var p Partition
			for len(p.Replicas) < replicas {
				if id := nodes[r.IntN(len(nodes))].ID; !slices.Contains(p.Replicas, id) {
					p.Replicas = append(p.Replicas, id)
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		topics, partitions = append(topics, t), partitions-len(t.Partitions)
	}
	return topics
}

// wildCluster has uneven racks, nodes in every mode, pinned partitions, and disks from empty to full.
func wildCluster(r *rand.Rand) Cluster {
	var c Cluster
	racks := 1 + r.IntN(5)
	for i := range 1 + r.IntN([]int{4, 10, 100}[r.IntN(3)]) {
		mode := []Mode{Closed, Draining, Open}[min(r.IntN(12), 2)]
		c.Nodes = append(c.Nodes, Node{ID: int32(3*i + 1), Rack: strings.Repeat("r", r.IntN(racks)), Mode: mode, Down: r.IntN(15) == 0})
	}
	c.Topics = randomTopics(r, c.Nodes[:1+r.IntN(len(c.Nodes))], r.IntN(600), func() int { return 1 + r.IntN(5) })
	used, pinning := map[int32]int64{}, r.IntN(2) == 0
	for _, t := range c.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			p.Size, p.Pinned = r.Int64N(1<<r.IntN(31)), pinning && r.IntN(8) == 0
			for _, id := range p.Replicas {
				used[id] += p.Size
			}
		}
	}
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !n.Down {
			n.Used = used[n.ID] + r.Int64N(1<<28)
			n.Capacity = 1 + n.Used + r.Int64N(1<<(26+r.IntN(12)))
		}
	}
	return c
}

// apply returns the cluster after the moves.
func apply(c Cluster, moves []Move) Cluster {
	after := Cluster{Nodes: slices.Clone(c.Nodes)}
	partitions := map[string][]Partition{}
	for _, t := range c.Topics {
		partitions[t.Name] = slices.Clone(t.Partitions)
		after.Topics = append(after.Topics, Topic{t.Name, partitions[t.Name]})
	}
	for _, m := range moves {
		p := &partitions[m.Topic][m.Partition]
		for _, id := range p.Replicas {
			after.node(id).Used -= p.Size
		}
		p.Replicas = m.To
		for _, id := range p.Replicas {
			after.node(id).Used += p.Size
		}
	}
	return after
}

func (c Cluster) node(id int32) *Node {
	return &c.Nodes[slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })]
}

// spread returns the number of racks that the replicas are in, and the most replicas in one rack.
func (c Cluster) spread(replicas []int32) (racks, most int) {
	in := map[string]int{}
	for _, id := range replicas {
		in[c.node(id).Rack]++
		most = max(most, in[c.node(id).Rack])
	}
	return len(in), most
}

// gap returns by how much the nodes differ in the replicas of some topics, counting the first n of each partition.
func (c Cluster) gap(topics []Topic, first int) int {
	count := map[int32]int{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas[:min(first, len(p.Replicas))] {
				count[id]++
			}
		}
	}
	var counts []int
	for _, n := range c.Nodes {
		if n.Mode == Open {
			counts = append(counts, count[n.ID])
		}
	}
	return slices.Max(counts) - slices.Min(counts)
}

func copies(moves []Move) (n int) {
	for _, m := range moves {
		n += len(m.Added())
	}
	return n
}

// topicOf returns a topic from a text such as "123 231 312!:50", with one word for each partition: its replicas, "!"
// if it is pinned, and its size.
func topicOf(name, text string) Topic {
	t := Topic{Name: name}
	for word := range strings.FieldsSeq(text) {
		word, size, _ := strings.Cut(word, ":")
		var p Partition
		p.Size, _ = strconv.ParseInt(size, 10, 64)
		word, p.Pinned = strings.CutSuffix(word, "!")
		for _, digit := range word {
			p.Replicas = append(p.Replicas, digit-'0')
		}
		t.Partitions = append(t.Partitions, p)
	}
	return t
}
