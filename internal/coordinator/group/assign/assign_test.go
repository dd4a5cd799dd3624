package assign

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

type topicPartition struct {
	topic     TopicID
	partition int32
}

type group struct {
	members    []Member
	partitions map[TopicID]int32
}

func topicID(n int) TopicID { return TopicID{byte(n >> 8), byte(n)} }

func equalGroup(members, topics int, partitions int32) *group {
	g := &group{partitions: map[TopicID]int32{}}
	var ids []TopicID
	for i := range topics {
		ids = append(ids, topicID(i))
		g.partitions[topicID(i)] = partitions
	}
	for i := range members {
		g.members = append(g.members, Member{ID: fmt.Sprint("m", i), Topics: ids})
	}
	return g
}

// assign runs the assignor, checks that each partition has one subscriber as its owner, and adopts the
// result. It returns the number of partitions that members gained, and each member's load.
func (g *group) assign(t *testing.T, assignor Func) (gained int, load []int) {
	t.Helper()
	owners := map[topicPartition]int{}
	load = make([]int, len(g.members))
	for i, assignment := range assignor(g.members, g.partitions) {
		m := &g.members[i]
		for topic, partitions := range assignment {
			if !slices.Contains(m.Topics, topic) || !slices.IsSorted(partitions) || slices.Max(partitions) >= g.partitions[topic] {
				t.Fatalf("%s got invalid partitions %v of topic %x", m.ID, partitions, topic)
			}
			for _, p := range partitions {
				owners[topicPartition{topic, p}]++
				load[i]++
				if !slices.Contains(m.Current[topic], p) {
					gained++
				}
			}
		}
		m.Current = assignment
	}
	for topic, count := range g.partitions {
		if !slices.ContainsFunc(g.members, func(m Member) bool { return slices.Contains(m.Topics, topic) }) {
			continue
		}
		for p := range count {
			if n := owners[topicPartition{topic, p}]; n != 1 {
				t.Fatalf("partition %d of topic %x has %d owners", p, topic, n)
			}
		}
	}
	return gained, load
}

// change applies one random change of members or topics.
func (g *group) change(r *rand.Rand, equal bool) {
	const topics = 6
	var subscription []TopicID
	for _, n := range r.Perm(topics) {
		if equal || r.IntN(2) == 0 {
			subscription = append(subscription, topicID(n))
		}
	}
	i := r.IntN(len(g.members))
	switch r.IntN(8) {
	case 0:
		if len(g.members) > 1 {
			g.members = slices.Delete(g.members, i, i+1)
		}
	case 1:
		g.members[i].Topics = subscription
	case 2:
		delete(g.partitions, topicID(r.IntN(topics)))
	case 3, 4:
		g.partitions[topicID(r.IntN(topics))] = 1 + r.Int32N(40)
	case 5: // a classic group can be converted while two members claim a partition
		g.members[i].Current = g.members[0].Current
	default:
		g.members = append(g.members, Member{ID: fmt.Sprint(r.Uint64()), Topics: subscription})
	}
}

func TestRandomGroups(t *testing.T) {
	for _, name := range []string{NameUniform, NameRange} {
		assignor, _ := ByName(name)
		for seed := range uint64(40) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				r, g := rand.New(rand.NewPCG(seed, 0)), equalGroup(2, 6, 5)
				for range 40 {
					g.change(r, seed%2 == 0)
					reversed := &group{slices.Clone(g.members), g.partitions}
					slices.Reverse(reversed.members)
					reversed.assign(t, assignor)
					slices.Reverse(reversed.members)
					_, load := g.assign(t, assignor)
					if !reflect.DeepEqual(g.members, reversed.members) {
						t.Fatal("the result depends on the order of the members")
					}
					if name == NameUniform {
						g.checkBalance(t, load)
					}
					if moved, _ := g.assign(t, assignor); moved != 0 {
						t.Fatalf("%d partitions moved in an unchanged group", moved)
					}
				}
			})
		}
	}
}

// checkBalance fails if a partition could go to a subscriber that has at least two fewer than its owner.
func (g *group) checkBalance(t *testing.T, load []int) {
	t.Helper()
	for i, owner := range g.members {
		for topic := range owner.Current {
			for j, other := range g.members {
				if load[i] > load[j]+1 && slices.Contains(other.Topics, topic) {
					t.Fatalf("subscribers of topic %x have %d and %d partitions", topic, load[i], load[j])
				}
			}
		}
	}
}

func TestUniformMovesTheMinimum(t *testing.T) {
	for _, topics := range []int{1, 100} {
		g := equalGroup(1000, topics, int32(10000/topics))
		g.assign(t, Uniform)
		g.members = append(g.members, Member{ID: "a newcomer", Topics: g.members[0].Topics})
		moved, load := g.assign(t, Uniform)
		if moved != 9 || slices.Min(load) != 9 || slices.Max(load) != 10 {
			t.Errorf("%d topics: a join moved %d partitions, loads %d to %d", topics, moved, slices.Min(load), slices.Max(load))
		}
		g.members = g.members[1:]
		if moved, _ := g.assign(t, Uniform); moved != load[0] {
			t.Errorf("%d topics: %d partitions moved when the owner of %d left", topics, moved, load[0])
		}
	}
}

func TestRangeCopartitionsAndPutsStaticMembersFirst(t *testing.T) {
	g := equalGroup(3, 2, 5)
	g.members[1].InstanceID, g.members[2].InstanceID = "b", "a"
	g.assign(t, Range)
	for i, partitions := range [][]int32{{4}, {2, 3}, {0, 1}} {
		want := Assignment{topicID(0): partitions, topicID(1): partitions}
		if got := g.members[i].Current; !reflect.DeepEqual(got, want) {
			t.Errorf("member %d: got %v, want %v", i, got, want)
		}
	}
}

func BenchmarkUniform(b *testing.B) {
	g := equalGroup(1000, 100, 100)
	for b.Loop() {
		Uniform(g.members, g.partitions)
	}
}
