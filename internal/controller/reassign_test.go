package controller

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// reassignments reads a/0=2,3 for partition 0 of a, a/0=cancel, and keep for an unchanged replication factor.
func reassignments(w words) *clusterv1.AlterPartitionReassignments {
	c := &clusterv1.AlterPartitionReassignments{KeepReplicationFactor: w.has("keep")}
	for _, f := range w.fields {
		key, list, ok := strings.Cut(f, "=")
		name, index, named := strings.Cut(key, "/")
		if !ok || !named {
			continue
		}
		n, _ := strconv.Atoi(index)
		p := &clusterv1.AlterPartitionReassignments_Partition{Index: int32(n), Cancel: list == "cancel"}
		if w.has("stale") {
			another := int32(9)
			p.PartitionEpoch = &another
		}
		for b := range strings.SplitSeq(list, ",") {
			if id, err := strconv.Atoi(b); err == nil {
				p.Replicas = append(p.Replicas, int32(id))
			}
		}
		c.Topics = append(c.Topics, &clusterv1.AlterPartitionReassignments_Topic{
			Name: name, Partitions: []*clusterv1.AlterPartitionReassignments_Partition{p},
		})
	}
	return c
}

// reassignment moves a partition of topic to random replicas, or takes that back.
func (c *replicatedCluster) reassignment(topic *metadata.Topic) *clusterv1.Command {
	p := &clusterv1.AlterPartitionReassignments_Partition{Index: int32(c.rnd.IntN(len(topic.Partitions))), Cancel: c.rnd.IntN(4) == 0}
	if !p.GetCancel() {
		for _, b := range c.rnd.Perm(4)[:1+c.rnd.IntN(3)] {
			p.Replicas = append(p.Replicas, int32(b+1))
		}
	}
	return &clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: &clusterv1.AlterPartitionReassignments{
		Topics: []*clusterv1.AlterPartitionReassignments_Topic{{Name: topic.Name, Partitions: []*clusterv1.AlterPartitionReassignments_Partition{p}}},
	}}}
}

// remove deletes the records of the replicas that a partition does not have any more.
func (c *replicatedCluster) remove(next *metadata.Image) {
	for topic := range next.Topics() {
		for _, p := range topic.Partitions {
			log := c.logs[partitionKey{topic.ID, p.Index}]
			for b := range log.have {
				if !slices.Contains(p.Replicas, b) {
					delete(log.have, b)
					delete(log.flushed, b)
				}
			}
		}
	}
}

// A partition that gets replicas keeps those that it has, and all nodes lead alike, also where one node had everything.
func TestFactorPlan(t *testing.T) {
	nodes := []Node{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}, {ID: 4, Rack: "b"}, {ID: 5, Rack: "b", Down: true}}
	const partitions = 40
	p := NewFactorPlan(nodes)
	for range partitions {
		p.Count("t", []int32{1})
	}
	leads, replicas := map[int32]int{}, map[int32]int{}
	for range partitions {
		list := p.Change("t", []int32{1}, []int32{1}, 3)
		if len(list) != 3 || !slices.Contains(list, 1) || slices.Contains(list, 5) || !slices.Contains(list, 3) && !slices.Contains(list, 4) {
			t.Fatalf("a partition on %v", list)
		}
		leads[list[0]]++
		for _, b := range list {
			replicas[b]++
		}
	}
	for id := int32(1); id <= 4; id++ {
		if n := leads[id]; n < partitions/4-2 || n > partitions/4+2 {
			t.Errorf("node %d is to lead %d of %d partitions", id, n, partitions)
		}
		if n := replicas[id]; id > 1 && (n < 2*partitions/3-3 || n > 2*partitions/3+3) {
			t.Errorf("node %d has %d replicas beside node 1", id, n)
		}
	}
	for _, x := range []struct {
		replicas, isr []int32
		factor        int
		want          string
	}{
		{[]int32{2, 1, 3}, []int32{1, 2, 3}, 1, "[2]"},
		{[]int32{2, 1, 3}, []int32{1, 3}, 2, "[1 3]"},    // 2 has not all records
		{[]int32{5, 1, 2}, []int32{5, 1, 2}, 2, "[1 2]"}, // 5 is down
		{[]int32{3, 1, 2}, []int32{3, 1, 2}, 3, "[3 1 2]"},
		{nil, nil, 1, "[1]"},
	} {
		p := NewFactorPlan(nodes)
		p.Count("t", x.replicas)
		if got := fmt.Sprint(p.Change("t", x.replicas, x.isr, x.factor)); got != x.want {
			t.Errorf("%v, of which %v are in sync, with %d replicas: %s, want %s", x.replicas, x.isr, x.factor, got, x.want)
		}
	}
}
