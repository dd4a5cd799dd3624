package membership

import (
	"cmp"
	"iter"
	"maps"
	"slices"
)

// Set is a set of partitions. Each list is ascending and not empty.
type Set[K comparable] = map[K][]int32

// Normalize turns lists in any order, with duplicates, into a Set. It modifies and returns s.
func Normalize[K comparable](s Set[K]) Set[K] {
	for key, partitions := range s {
		slices.Sort(partitions)
		s[key] = slices.Compact(partitions)
		if len(partitions) == 0 {
			delete(s, key)
		}
	}
	return s
}

// Contains reports whether a partition is in s.
func Contains[K comparable](s Set[K], key K, partition int32) bool {
	_, found := slices.BinarySearch(s[key], partition)
	return found
}

// Equal reports whether two sets have the same partitions.
func Equal[K comparable](a, b Set[K]) bool { return maps.EqualFunc(a, b, slices.Equal) }

// Grant is a partition with the epoch in which its member received it (KIP-1251).
type Grant struct{ Partition, Epoch int32 }

// Grants is a Set with an epoch for each partition.
type Grants[K comparable] map[K][]Grant

// Add adds a partition, unless it is present.
func (g *Grants[K]) Add(key K, grant Grant) {
	if *g == nil {
		*g = Grants[K]{}
	}
	if i, found := g.search(key, grant.Partition); !found {
		(*g)[key] = slices.Insert((*g)[key], i, grant)
	}
}

func (g Grants[K]) search(key K, partition int32) (int, bool) {
	return slices.BinarySearchFunc(g[key], partition, func(g Grant, p int32) int { return cmp.Compare(g.Partition, p) })
}

// Find returns the grant of a partition.
func (g Grants[K]) Find(key K, partition int32) (Grant, bool) {
	if i, found := g.search(key, partition); found {
		return g[key][i], true
	}
	return Grant{}, false
}

// All iterates over the grants.
func (g Grants[K]) All() iter.Seq2[K, Grant] {
	return func(yield func(K, Grant) bool) {
		for key, grants := range g {
			for _, grant := range grants {
				if !yield(key, grant) {
					return
				}
			}
		}
	}
}

// Set returns the partitions without their epochs. The result is not nil.
func (g Grants[K]) Set() Set[K] {
	s := make(Set[K], len(g))
	for key, grant := range g.All() {
		s[key] = append(s[key], grant.Partition)
	}
	return s
}

// Matches reports whether g has exactly the partitions of s.
func (g Grants[K]) Matches(s Set[K]) bool {
	return maps.EqualFunc(g, s, func(grants []Grant, partitions []int32) bool {
		return slices.EqualFunc(grants, partitions, func(g Grant, p int32) bool { return g.Partition == p })
	})
}

// releasedBy reports whether a member that reports owned has none of the partitions. A nil report proves nothing.
func (g Grants[K]) releasedBy(owned Set[K]) bool {
	for key, grant := range g.All() {
		if owned == nil || Contains(owned, key, grant.Partition) {
			return false
		}
	}
	return true
}

// Estimated memory of an assignment, including the target assignment and the group's index of holders.
const (
	keyBytes = 256
	// PartitionBytes is the estimated memory of an assigned partition.
	PartitionBytes = 128
)

// SetBytes estimates the memory of an assignment.
func SetBytes[M ~map[K][]E, K comparable, E any](s M) int {
	n := 0
	for _, partitions := range s {
		n += keyBytes + PartitionBytes*len(partitions)
	}
	return n
}
