package planner

import (
	"math/rand/v2"
	"testing"
)

// Each plan starts from the result of the last one, as with automatic balancing.
func TestRebalancesOfSeveralDisksSettle(t *testing.T) {
	for seed := range uint64(300) {
		c := withSeveralDisks(rand.New(rand.NewPCG(seed, 1)))
		for round := 0; ; round++ {
			moves := Rebalance(c).Moves
			if len(moves) == 0 {
				break
			}
			if round == 10 {
				t.Fatalf("seed %d: replicas keep moving: %+v", seed, moves)
			}
			for _, m := range moves {
				p, to := &c.Topics[0].Partitions[m.Partition], c.Nodes[m.To[0]].Disks
				addBytes(c, p, -p.Size)
				p.Replicas = m.To
				for at := range to {
					if &to[at] == to.roomiest(1) {
						p.Disks[0] = at
					}
				}
				addBytes(c, p, p.Size)
			}
		}
	}
}

// withSeveralDisks returns a cluster with one unreplicated topic. The node IDs are indexes.
func withSeveralDisks(random *rand.Rand) Cluster {
	c := Cluster{Topics: []Topic{{Name: "t"}}}
	for id := range 2 + random.Int32N(3) {
		c.Nodes = append(c.Nodes, Node{ID: id})
		n := &c.Nodes[id]
		for at := range 2 + random.IntN(3) {
			d := Disk{Capacity: 1000 << random.IntN(2), Cordoned: at > 0 && random.IntN(5) == 0}
			n.Disks = append(n.Disks, d)
			if !d.Cordoned {
				n.Capacity += d.Capacity
			}
			for left := d.Capacity * min(random.Int64N(130), 94) / 100; left > 0; {
				p := Partition{Replicas: []int32{id}, Disks: []int{at}, Size: min(left, 1+random.Int64N(500))}
				c.Topics[0].Partitions, left = append(c.Topics[0].Partitions, p), left-p.Size
				addBytes(c, &p, p.Size)
			}
		}
	}
	return c
}

func addBytes(c Cluster, p *Partition, bytes int64) {
	n := &c.Nodes[p.Replicas[0]]
	n.Disks[p.Disks[0]].Used += bytes
	if !n.Disks[p.Disks[0]].Cordoned {
		n.Used += bytes
	}
}
