package assign

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"sort"
)

// maxRounds bounds the work for long chains of overlapping subscriptions. The assignment is complete after
// the first round; later rounds only improve its balance.
const maxRounds = 32

// unowned marks a partition without an owner.
const unowned = -1

// Uniform evens out the number of partitions per member, and moves as few partitions as that allows. With
// equal subscriptions, the members' counts differ by at most one.
//
// It first decides how many partitions of each pool a member gets, and then which ones.
func Uniform(members []Member, partitions map[TopicID]int32) []Assignment {
	pools := newPools(members, partitions)
	load := make([]int, len(members))
	for _, p := range pools {
		for _, s := range p.shares {
			load[s.member] += s.quota
		}
	}
	for round, changed := 0, true; changed && round < maxRounds; round++ {
		changed = false
		for _, p := range pools {
			if !p.balanced(load) {
				p.level(load)
				changed = true
			}
		}
	}
	out := make(result, len(members))
	for _, p := range pools {
		p.deal(out)
	}
	return out
}

// pool is a set of topics with the same subscribers, so its partitions are interchangeable. A group with
// equal subscriptions has one pool.
type pool struct {
	topics []pooledTopic
	shares []share // one per subscriber
	size   int     // partitions in all topics
}

type pooledTopic struct {
	id     TopicID
	owners []int // by partition: an index into shares, or unowned
}

// share is one member's part of a pool.
type share struct {
	member int
	owned  int // partitions in the previous assignment
	quota  int // partitions in the new assignment
}

// newPools returns the pools with their previous owners. Pools with few subscribers come first, because
// they leave the least choice.
func newPools(members []Member, partitions map[TopicID]int32) []*pool {
	byTopic := subscribers(members, func(a, b *Member) int { return cmp.Compare(a.ID, b.ID) })
	topics := slices.SortedFunc(maps.Keys(byTopic), func(a, b TopicID) int {
		return cmp.Or(cmp.Compare(len(byTopic[a]), len(byTopic[b])), bytes.Compare(a[:], b[:]))
	})
	var pools []*pool
	var key []byte
	bySubscribers := map[string]*pool{}
	for _, topic := range topics {
		key = key[:0]
		for _, member := range byTopic[topic] {
			key = binary.AppendUvarint(key, uint64(member))
		}
		p := bySubscribers[string(key)]
		if p == nil {
			p = &pool{shares: make([]share, len(byTopic[topic]))}
			for i, member := range byTopic[topic] {
				p.shares[i].member = member
			}
			bySubscribers[string(key)] = p
			pools = append(pools, p)
		}
		p.addTopic(topic, partitions[topic], members)
	}
	return pools
}

func (p *pool) addTopic(id TopicID, count int32, members []Member) {
	owners := slices.Repeat([]int{unowned}, int(count))
	for i := range p.shares {
		s := &p.shares[i]
		for _, partition := range members[s.member].Current[id] {
			if partition >= 0 && partition < count && owners[partition] == unowned {
				owners[partition] = i
				s.owned++
				s.quota++
			}
		}
	}
	p.topics = append(p.topics, pooledTopic{id, owners})
	p.size += len(owners)
}

// balanced reports whether the quotas cover the pool, and moving one partition cannot improve the balance.
func (p *pool) balanced(load []int) bool {
	covered, lightest, heaviest := 0, load[p.shares[0].member], 0
	for _, s := range p.shares {
		covered += s.quota
		lightest = min(lightest, load[s.member])
		if s.quota > 0 {
			heaviest = max(heaviest, load[s.member])
		}
	}
	return covered == p.size && heaviest-lightest <= 1
}

// level sets the quotas by water-filling: it raises the subscribers to the highest common load that the pool
// can supply, on top of what they have from other pools.
func (p *pool) level(load []int) {
	for _, s := range p.shares {
		load[s.member] -= s.quota
	}
	level := sort.Search(load[p.shares[0].member]+p.size, func(level int) bool {
		needed := 0
		for _, s := range p.shares {
			needed += max(0, level+1-load[s.member])
		}
		return needed > p.size
	})
	left := p.size
	for i := range p.shares {
		s := &p.shares[i]
		s.quota = max(0, level-load[s.member])
		load[s.member] += s.quota
		left -= s.quota
	}
	// The remainder goes first to members that would otherwise lose a partition.
	for _, anyMember := range []bool{false, true} {
		for i := range p.shares {
			if s := &p.shares[i]; left > 0 && load[s.member] == level && (anyMember || s.owned > s.quota) {
				s.quota++
				load[s.member]++
				left--
			}
		}
	}
}

// deal leaves partitions with their owners up to the quota. It deals the rest round-robin, which spreads each
// topic over the members.
func (p *pool) deal(out result) {
	var waiting []int
	keep := make([]int, len(p.shares))
	for i, s := range p.shares {
		keep[i] = min(s.owned, s.quota)
		if s.quota > s.owned {
			waiting = append(waiting, i)
		}
	}
	for _, topic := range p.topics {
		for partition, owner := range topic.owners {
			if owner != unowned && keep[owner] > 0 {
				keep[owner]--
			} else {
				owner, waiting = waiting[0], waiting[1:]
				s := &p.shares[owner]
				s.owned++
				if s.owned < s.quota {
					waiting = append(waiting, owner)
				}
			}
			out.add(p.shares[owner].member, topic.id, int32(partition))
		}
	}
}
