package tier

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// The memory of a sweep does not grow with the number of tiered objects. It only counts them in the listing of the
// cluster, and then lists a few partitions at a time. It checks a partition that is too large for that in shards.

const (
	// defaultSweepBytes applies without a memory limit.
	defaultSweepBytes = 64 << 20
	// listedBytes is the estimated memory for an object of a partition that is being checked.
	listedBytes = 512
	// sightingBytes is the memory for an unreferenced key between two sweeps, including the growth of its slice.
	sightingBytes = 16
)

var keySeed = maphash.MakeSeed()

// sweepLimits returns how many objects a sweep may check at a time, and how many keys it may leave to the next sweep.
func (m *Manager) sweepLimits() (listed, sighted int64) {
	bytes := m.o.SweepBytes
	if bytes <= 0 {
		bytes = defaultSweepBytes
	}
	// Two sweeps' sightings share one half.
	return max(bytes/2/listedBytes, 1), max(bytes/4/sightingBytes, 1)
}

// census is the listing of a whole cluster.
type census struct {
	partitions map[manifest.Partition]int64 // the number of objects
	others     []string                     // sorted keys, such as those of owner objects and backups
}

// takeCensus passes the keys of partitions to visit.
func (m *Manager) takeCensus(ctx context.Context, cluster string, visit func(key string)) (*census, error) {
	c := &census{partitions: map[manifest.Partition]int64{}}
	err := m.scan(ctx, manifest.ClusterPrefix(cluster), func(info objectstore.Info) {
		id, _, _, ok := manifest.ParseKey(cluster, manifest.TrimSuffix(info.Key))
		if !ok {
			c.others = append(c.others, info.Key)
			return
		}
		c.partitions[id]++
		visit(info.Key)
	})
	slices.Sort(c.others)
	c.others = slices.Compact(c.others)
	return c, err
}

// shard is one of several similarly large parts of a partition's objects. An object shares it with its markers.
type shard struct {
	id           manifest.Partition
	index, count int64
}

func (s shard) has(key string) bool {
	return s.count == 1 || maphash.String(keySeed, manifest.TrimSuffix(key))%uint64(s.count) == uint64(s.index)
}

// listShard omits the keys that it does not understand.
func (m *Manager) listShard(ctx context.Context, cluster string, s shard) (listing, error) {
	sizes := listing{}
	err := m.scan(ctx, s.id.Prefix(cluster), func(info objectstore.Info) {
		if !s.has(info.Key) {
			return
		}
		if _, _, _, ok := manifest.ParseKey(cluster, manifest.TrimSuffix(info.Key)); ok {
			sizes[info.Key] = info.Size
		}
	})
	return sizes, err
}

// sightings has the hashes of the unreferenced keys that one sweep has found and not deleted. Keys beyond its limit wait
// until earlier ones are gone. A collision would only spare an unreferenced key its second sweep.
type sightings struct {
	mu     sync.Mutex
	hashes []uint64 // sorted after the sweep
	limit  int64
}

func (s *sightings) add(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if int64(len(s.hashes)) < s.limit {
		s.hashes = append(s.hashes, maphash.String(keySeed, key))
	}
}

// has requires that the sweep has ended. s may be nil.
func (s *sightings) has(key string) (found bool) {
	if s != nil {
		_, found = slices.BinarySearch(s.hashes, maphash.String(keySeed, key))
	}
	return found
}
