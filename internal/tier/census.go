package tier

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"unique"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// census is the listing of a whole cluster. It has the keys of partitions in parsed form, because their text would take
// most of the sweeper's memory.
type census struct {
	cluster    string
	partitions map[manifest.Partition][]censusEntry
	others     []string // such as owner objects and backups
}

type censusEntry struct {
	version, size int64
	nonce         uint64
	epoch         int32
	extension     unique.Handle[string] // the kind, and any suffix
}

func (m *Manager) takeCensus(ctx context.Context, cluster string) (*census, error) {
	c := &census{cluster: cluster, partitions: map[manifest.Partition][]censusEntry{}}
	if err := m.scan(ctx, manifest.ClusterPrefix(cluster), c.add); err != nil {
		return nil, err
	}
	c.sort()
	return c, nil
}

func (c *census) parse(key string) (id manifest.Partition, e censusEntry, ok bool) {
	id, name, _, ok := manifest.ParseKey(c.cluster, manifest.TrimSuffix(key))
	if !ok {
		return id, e, false
	}
	_, extension, _ := strings.Cut(path.Base(key), ".")
	return id, censusEntry{version: name.Version, nonce: name.Nonce, epoch: name.Epoch, extension: unique.Make(extension)}, true
}

func (c *census) add(info objectstore.Info) {
	id, e, ok := c.parse(info.Key)
	if !ok {
		c.others = append(c.others, info.Key)
		return
	}
	e.size = info.Size
	c.partitions[id] = append(c.partitions[id], e)
}

func (c *census) sort() {
	slices.Sort(c.others)
	c.others = slices.Compact(c.others)
	for _, entries := range c.partitions {
		slices.SortFunc(entries, compareEntries)
	}
}

func compareEntries(a, b censusEntry) int {
	return cmp.Or(cmp.Compare(a.version, b.version), cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.nonce, b.nonce),
		cmp.Compare(a.extension.Value(), b.extension.Value()))
}

// has reports whether a sorted census has the key of a partition's object.
func (c *census) has(key string) (found bool) {
	if id, e, ok := c.parse(key); ok {
		_, found = slices.BinarySearchFunc(c.partitions[id], e, compareEntries)
	}
	return found
}

// listing returns the objects of one partition.
func (c *census) listing(id manifest.Partition) listing {
	sizes := make(listing, len(c.partitions[id]))
	for _, e := range c.partitions[id] {
		name := metadata.ObjectName{Cluster: c.cluster, Version: e.version, Epoch: e.epoch, Nonce: e.nonce}
		sizes[id.Key(name, manifest.Kind(e.extension.Value()))] = e.size
	}
	return sizes
}
