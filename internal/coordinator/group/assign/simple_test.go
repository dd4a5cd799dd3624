package assign

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// TestSimpleProperties changes members, subscriptions and partition counts at random.
func TestSimpleProperties(t *testing.T) {
	for seed := range uint64(100) {
		rnd := rand.New(rand.NewPCG(seed, 932))
		partitions := map[TopicID]int32{{0}: 1}
		var members []Member
		for step := range 40 {
			switch n := rnd.IntN(10); {
			case n < 2:
				partitions[TopicID{byte(rnd.IntN(3))}] = rnd.Int32N(9)
			case n < 4 && len(members) > 0:
				members = members[1:]
			default:
				topics := slices.DeleteFunc([]TopicID{{0}, {1}, {2}}, func(TopicID) bool { return seed%2 == 1 && rnd.IntN(3) == 0 })
				members = append(members, Member{ID: fmt.Sprint(step), Topics: topics})
			}
			rnd.Shuffle(len(members), reflect.Swapper(members))
			reversed := Simple(members, partitions)
			slices.Reverse(members)
			slices.Reverse(reversed)
			got := Simple(members, partitions)
			for i := range members {
				members[i].Current = got[i]
			}
			problem := sharingProblem(members, partitions, seed%2 == 0)
			if !reflect.DeepEqual(got, reversed) {
				problem = "the order of the members matters"
			} else if !reflect.DeepEqual(got, Simple(members, partitions)) {
				problem = "partitions move without a cause"
			}
			if problem != "" {
				t.Fatalf("seed %d, step %d: %s\n%v\n%v", seed, step, problem, partitions, members)
			}
		}
	}
}

// sharingProblem checks the members' current assignments. uniform reports that they have the same subscription.
func sharingProblem(members []Member, partitions map[TopicID]int32, uniform bool) string {
	holders, loads := map[[2]int32]int{}, []int{}
	for _, mb := range members {
		load, available := 0, int32(0)
		for _, topic := range mb.Topics {
			available += partitions[topic]
			for p := range partitions[topic] {
				holders[[2]int32{int32(topic[0]), p}] += 0
			}
		}
		for topic, list := range mb.Current {
			for i, p := range list {
				if !slices.Contains(mb.Topics, topic) || p >= partitions[topic] || i > 0 && p <= list[i-1] {
					return "a partition is foreign, repeated or out of order"
				}
				holders[[2]int32{int32(topic[0]), p}]++
			}
			load += len(list)
		}
		if loads = append(loads, load); load == 0 && available > 0 {
			return "a member is idle"
		}
	}
	switch counts := slices.Collect(maps.Values(holders)); {
	case len(counts) == 0:
	case slices.Min(counts) == 0:
		return "a partition has no member"
	case uniform && slices.Max(loads)-slices.Min(loads) > 1:
		return "the members are unbalanced"
	case uniform && (slices.Min(counts) != slices.Max(counts) || (counts[0]-1)*len(counts) >= len(members)):
		return "partitions are shared unevenly, or more than necessary"
	}
	return ""
}

func TestSimpleMovesPartitionsOnlyToANewMember(t *testing.T) {
	var members []Member
	for n := range 12 {
		members = append(members, Member{ID: fmt.Sprint(n), Topics: []TopicID{{}}})
		for i, a := range Simple(members, map[TopicID]int32{{}: 12}) {
			had := members[i].Current[TopicID{}]
			if i < n && slices.ContainsFunc(a[TopicID{}], func(p int32) bool { return !slices.Contains(had, p) }) {
				t.Errorf("member %d of %d had %v, and gets %v", i, n+1, had, a)
			}
			members[i].Current = a
		}
	}
}
