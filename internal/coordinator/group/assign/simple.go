package assign

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// NameSimple is the name of the only assignor of share groups.
const NameSimple = "simple"

// Simple is the assignor of share groups. It has the arguments and the result of a Func, but a partition may have
// several members.
//
// Topics with the same subscribers form a pool. All partitions of a pool have the same number of members, the lowest
// that leaves no subscriber idle. The subscribers' numbers of partitions differ by at most one. Within these limits,
// members keep their current partitions.
func Simple(members []Member, partitions map[TopicID]int32) []Assignment {
	byTopic := subscribers(members, func(a, b *Member) int { return cmp.Compare(a.ID, b.ID) })
	pools := map[string]*sharedPool{}
	for _, topic := range slices.SortedFunc(maps.Keys(byTopic), func(a, b TopicID) int { return bytes.Compare(a[:], b[:]) }) {
		if partitions[topic] == 0 {
			continue
		}
		key := fmt.Sprint(byTopic[topic])
		if pools[key] == nil {
			pools[key] = &sharedPool{subscribers: byTopic[topic]}
		}
		pools[key].addTopic(topic, partitions[topic], members)
	}
	r := make(result, len(members))
	for _, pool := range pools {
		pool.assign()
		for _, p := range pool.partitions {
			for _, i := range p.holders {
				r.add(pool.subscribers[i], p.topic, p.index)
			}
		}
	}
	return r
}

type sharedPool struct {
	subscribers []int // indexes of members
	partitions  []sharedPartition
}

type sharedPartition struct {
	topic             TopicID
	index             int32
	previous, holders []int // indexes of subscribers
}

func (pool *sharedPool) addTopic(topic TopicID, count int32, members []Member) {
	added := make([]sharedPartition, count)
	for p := range count {
		added[p] = sharedPartition{topic: topic, index: p}
	}
	for i, member := range pool.subscribers {
		for _, p := range members[member].Current[topic] {
			if 0 <= p && p < count {
				added[p].previous = append(added[p].previous, i)
			}
		}
	}
	pool.partitions = append(pool.partitions, added...)
}

// assign sets the holders of all partitions.
func (pool *sharedPool) assign() {
	n := len(pool.subscribers)
	sharing := (n + len(pool.partitions) - 1) / len(pool.partitions)
	// Each subscriber gets quota partitions, and extra subscribers get one more.
	quota, extra := sharing*len(pool.partitions)/n, sharing*len(pool.partitions)%n
	load := make([]int, n)
	offer := func(p *sharedPartition, i int) {
		if len(p.holders) == sharing || load[i] > quota || load[i] == quota && extra == 0 || slices.Contains(p.holders, i) {
			return
		}
		p.holders, load[i] = append(p.holders, i), load[i]+1
		if load[i] > quota {
			extra--
		}
	}
	for k := range pool.partitions {
		for _, i := range pool.partitions[k].previous {
			offer(&pool.partitions[k], i)
		}
	}
	// The subscribers take turns, which spreads each topic over them. One round fills a partition: if partitions are
	// shared, quota is 1, and more subscribers have room than the partition has holders.
	next := 0
	for k := range pool.partitions {
		for p, tried := &pool.partitions[k], 0; len(p.holders) < sharing && tried < n; tried++ {
			offer(p, next)
			next = (next + 1) % n
		}
	}
}
