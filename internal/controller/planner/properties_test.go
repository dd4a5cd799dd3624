package planner

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
	"github.com/chronik-stream/chronik/internal/testutil/cputime"
)

// forSeeds runs a property on n seeds, or on a fifth of them with -short.
func forSeeds(t *testing.T, n int, property func(t *testing.T, r *rand.Rand)) {
	if testing.Short() {
		n /= 5
	}
	for seed := range uint64(n) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { property(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func TestPlansAreValidAndFinal(t *testing.T) {
	forSeeds(t, 150, func(t *testing.T, r *rand.Rand) {
		c := wildCluster(r)
		for name, plan := range map[string]func(Cluster) Plan{"Drain": Drain, "Rebalance": Rebalance} {
			first := plan(c)
			after := apply(c, first.Moves)
			checkMoves(t, c, first)
			checkResult(t, c, after, first)
			if !reflect.DeepEqual(first, plan(c)) {
				t.Errorf("%s is not deterministic, or has changed its input", name)
			}
			second := plan(after)
			if len(second.Moves) > 0 {
				t.Errorf("%s: the second plan has %d moves, such as %+v", name, len(second.Moves), second.Moves[0])
			}
			if !slices.Equal(first.After, second.Before) {
				t.Errorf("%s predicts the loads %v, and they are %v", name, first.After, second.Before)
			}
		}
	})
}

func checkMoves(t *testing.T, c Cluster, plan Plan) {
	t.Helper()
	partitions, seen := map[string][]Partition{}, map[string]bool{}
	for _, topic := range c.Topics {
		partitions[topic.Name] = topic.Partitions
	}
	for _, m := range plan.Moves {
		check := func(ok bool, rule string) {
			if !ok {
				t.Fatalf("%s: %+v", rule, m)
			}
		}
		p, name := partitions[m.Topic][m.Partition], fmt.Sprint(m.Topic, "-", m.Partition)
		check(!seen[name], "the partition moves twice")
		seen[name] = true
		check(slices.Equal(m.From, p.Replicas) && !slices.Equal(m.To, m.From), "the move starts elsewhere, or changes nothing")
		check(len(slices.Compact(slices.Sorted(slices.Values(m.To)))) == len(m.From), "the replication factor changes")
		for _, id := range m.Added() {
			check(c.node(id).Mode == Open, "a node that is not open receives a replica")
			check(!c.node(id).Down || m.Reason == ForDrain, "a node that is down receives a replica without need")
		}
		for i, id := range m.From {
			check(!p.Pinned || m.To[i] == id || c.node(id).Mode == Draining, "a pinned replica moves without a drain")
		}
		racks, most := c.spread(m.From)
		racksAfter, mostAfter := c.spread(m.To)
		check(racksAfter >= racks && mostAfter <= most, "the rack spread gets worse")
	}
}

func checkResult(t *testing.T, before, after Cluster, plan Plan) {
	t.Helper()
	for i, n := range after.Nodes {
		if n.Capacity > 0 && n.Used > max(before.Nodes[i].Used, HardLimit(n.Capacity)) {
			t.Errorf("the plan fills node %d to %d of %d bytes", n.ID, n.Used, n.Capacity)
		}
	}
	var stay, blocked []string
	for _, topic := range after.Topics {
		for i, p := range topic.Partitions {
			if slices.ContainsFunc(p.Replicas, func(id int32) bool { return after.node(id).Mode == Draining }) {
				stay = append(stay, fmt.Sprint(topic.Name, "-", i))
			}
		}
	}
	for _, b := range plan.Blocked {
		blocked = append(blocked, fmt.Sprint(b.Topic, "-", b.Partition))
	}
	if !slices.Equal(stay, blocked) {
		t.Errorf("%v stay on draining nodes, and %v are reported as blocked", stay, blocked)
	}
}

// A controller that takes over in the middle of a plan makes a new one. That must come to an end too.
func TestPartlyExecutedPlansConverge(t *testing.T) {
	forSeeds(t, 50, func(t *testing.T, r *rand.Rand) {
		c := wildCluster(r)
		for round := 0; ; round++ {
			moves := Rebalance(c).Moves
			if len(moves) == 0 {
				return
			}
			if round == 40 {
				t.Fatalf("%d moves are left after %d halves of plans", len(moves), round)
			}
			r.Shuffle(len(moves), func(a, b int) { moves[a], moves[b] = moves[b], moves[a] })
			c = apply(c, moves[:(len(moves)+1)/2])
		}
	})
}

// tidyCluster is balanced, and has racks whose sizes differ by at most one.
func tidyCluster(r *rand.Rand, nodes, racks int, factors ...int) Cluster {
	c := Cluster{Nodes: evenNodes(nodes, racks)}
	c.Topics = randomTopics(r, c.Nodes, (10+r.IntN(20))*nodes, func() int { return factors[r.IntN(len(factors))] })
	return apply(c, Rebalance(c).Moves)
}

func checkLeaders(t *testing.T, c Cluster) {
	t.Helper()
	for i, topic := range c.Topics {
		if gap := c.gap(c.Topics[i:i+1], 1); gap > 2 || gap == 2 && len(topic.Partitions[0].Replicas) > 1 {
			t.Errorf("the leaders of %s, with %d partitions, differ by %d", topic.Name, len(topic.Partitions), gap)
		}
	}
}

func TestRebalanceReachesItsGoals(t *testing.T) {
	forSeeds(t, 60, func(t *testing.T, r *rand.Rand) {
		racks := []int{1, 3, 4}[r.IntN(3)]
		c := tidyCluster(r, racks*(1+r.IntN([]int{4, 100 / racks}[r.IntN(2)])), racks, [][]int{{3}, {1, 2, 3, 3}}[r.IntN(2)]...)
		least := slices.MinFunc(Rebalance(c).Before, func(a, b Load) int { return a.Replicas - b.Replicas }).Replicas
		if gap := c.gap(c.Topics, 5); gap > 1 && (racks == 1 || 10*gap > least) {
			t.Errorf("the replicas of the nodes differ by %d", gap)
		}
		if gap := c.gap(c.Topics, 1); gap > 4 { // each topic comes first, and leaves some nodes one ahead
			t.Errorf("the leaders of the nodes differ by %d", gap)
		}
		checkLeaders(t, c)
		for _, topic := range c.Topics {
			for _, p := range topic.Partitions {
				if in, _ := c.spread(p.Replicas); in < min(racks, len(p.Replicas)) {
					t.Fatalf("%v are in %d of %d racks", p.Replicas, in, racks)
				}
			}
		}
	})
}

// addNode balances a random cluster after a node has joined. It returns how many replicas move and how many the new
// node gets, as multiples of that node's share.
func addNode(r *rand.Rand, factors ...int) (moved, gets float64) {
	n, racks := 3+r.IntN([]int{6, 97}[r.IntN(2)]), []int{1, 3}[r.IntN(2)]
	c := tidyCluster(r, n, racks, factors...)
	c.Nodes = evenNodes(n+1, racks)
	plan, replicas := Rebalance(c), 0
	for _, load := range plan.Before {
		replicas += load.Replicas
	}
	share := float64(replicas) / float64(n+1)
	return float64(copies(plan.Moves)) / share, float64(plan.After[n].Replicas) / share
}

func TestNewNodeTakesLittleMoreThanItsShare(t *testing.T) {
	forSeeds(t, 60, func(t *testing.T, r *rand.Rand) {
		if moved, gets := addNode(r, [][]int{{3}, {1, 2, 3, 3}}[r.IntN(2)]...); moved > 1.2 || gets < 0.6 { // its rack may be the largest
			t.Errorf("%.2f times the new node's share moves, and the node gets %.2f", moved, gets)
		}
	})
}

// largeCluster has 80 nodes with carelessly placed partitions, 19 empty nodes, and one that is being drained.
func largeCluster(partitions int) Cluster {
	c := Cluster{Nodes: evenNodes(100, 3)}
	c.Topics = randomTopics(rand.New(rand.NewPCG(1, 0)), c.Nodes[:81], partitions, func() int { return 3 })
	c.Nodes[0].Mode = Draining
	return c
}

func TestLargeClusterFitsInMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("plans 100,000 partitions")
	}
	c := largeCluster(100_000)
	if bytes := alloctest.Bytes(func() { Rebalance(c) }); bytes > 256<<20 {
		t.Errorf("planning allocates %d MiB in all", bytes>>20)
	}
}

// BenchmarkScaling reports how many times longer 100,000 partitions take than 10,000. It should be at most 15.
func BenchmarkScaling(b *testing.B) {
	grown := func(partitions int) Cluster {
		c := largeCluster(partitions)
		c = apply(c, Rebalance(c).Moves)
		c.Nodes[0].Mode = Open
		return c
	}
	for name, cluster := range map[string]func(int) Cluster{"careless": largeCluster, "one-new-node": grown} {
		b.Run(name, func(b *testing.B) {
			clusters := []Cluster{cluster(10_000), cluster(100_000)}
			var took [2]time.Duration
			for b.Loop() {
				for i, c := range clusters {
					runtime.GC()
					began := cputime.Used()
					Rebalance(c)
					took[i] += cputime.Used() - began
				}
			}
			b.ReportMetric(float64(took[1])/float64(took[0]), "times")
			b.ReportMetric(took[1].Seconds()/float64(b.N), "cpu-s/100k")
		})
	}
}
