package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Equal URLs do not prove that brokers share a store: a directory may not be mounted, and endpoints may differ. So
// each broker leaves an empty marker in the store, and relies on the store only while it finds the markers of most
// brokers there. The marker of a broker that is down still counts.
//
// A copy of the store has all markers too, and a broker may be restarted with its endpoint. So the key of a marker has
// a generation, which rises whenever any broker starts. Two running brokers share a store only if it has a marker that
// was written after both had started. Markers are never overwritten, which suits a bucket with a retention lock.

var errUnshared = errors.New("the brokers may not share one store")

func markerPrefix(img *metadata.Image) string {
	return manifest.ClusterPrefix(img.ClusterID()) + "brokers/"
}

func markerKey(img *metadata.Image, broker int32, generation int64) string {
	return fmt.Sprintf("%s%d-%d", markerPrefix(img), broker, generation)
}

// markers has the generations of the markers in a store, by broker.
type markers map[int32][]int64

func parseMarkers(img *metadata.Image, keys []string) markers {
	all := markers{}
	for _, key := range keys {
		id, number, _ := strings.Cut(strings.TrimPrefix(key, markerPrefix(img)), "-")
		broker, _ := strconv.ParseInt(id, 10, 32)
		generation, _ := strconv.ParseInt(number, 10, 64)
		if markerKey(img, int32(broker), generation) == key {
			all[int32(broker)] = append(all[int32(broker)], generation)
		}
	}
	return all
}

// has reports whether a broker has a marker of a generation or a later one.
func (all markers) has(broker int32, generation int64) bool {
	return len(all[broker]) > 0 && slices.Max(all[broker]) >= generation
}

// currentGeneration returns the epoch of the broker that has registered last.
func currentGeneration(img *metadata.Image) (generation int64) {
	for _, b := range img.DataBrokers() {
		generation = max(generation, b.Epoch)
	}
	return generation
}

// mark writes this broker's marker of the current generation, unless the store has it, and deletes its earlier ones.
func (m *Manager) mark(ctx context.Context, img *metadata.Image, stored markers) error {
	self, generation := m.o.NodeID, currentGeneration(img)
	if stored.has(self, generation) {
		return nil
	}
	err := m.put(ctx, markerKey(img, self, generation), nil)
	if err != nil && !errors.Is(err, objectstore.ErrLocked) { // a concurrent check may be first
		return err
	}
	for _, earlier := range slices.Sorted(slices.Values(stored[self])) {
		if m.delete(ctx, markerKey(img, self, earlier)) != nil {
			break // the later ones are probably locked too; the next generation tries again
		}
	}
	return nil
}

// writesMarker reports whether a broker's release has markers. They came with that level of backups, but need no level
// themselves, because earlier releases ignore them.
func writesMarker(b *metadata.Broker) bool {
	return b.Supports(metadata.BackupVersion, metadata.LevelKeptPoints)
}

// checkShared returns nil if this broker's store is the one that most brokers use. It may write, so the cluster must
// own the store.
func (m *Manager) checkShared(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	img, marked := m.o.Cluster.Image(), m.marked.Load()
	keys, err := m.list(ctx, markerPrefix(img))
	if err != nil {
		return err
	}
	stored := parseMarkers(img, keys)
	unmarked := !stored.has(m.o.NodeID, 0)
	if unmarked && marked && m.marked.Swap(false) {
		m.o.Logger.Warn("object store has lost this broker's marker; checking all objects", "store", m.o.Location, "prefix", markerPrefix(img))
		m.auditAll.Store(true)
	}
	if err := m.mark(ctx, img, stored); err != nil && unmarked { // a store that rejects writes still permits evictions
		return err
	}
	m.marked.Store(true)

	var started int64
	if self := img.Broker(m.o.NodeID); self != nil {
		started = self.Epoch
	}
	found, absent := 1, []int32{}
	for _, b := range img.DataBrokers() {
		switch {
		case b.ID == m.o.NodeID || !writesMarker(b):
		case stored.has(b.ID, max(started, b.Epoch)), b.Fenced && stored.has(b.ID, 0):
			found++
		default:
			absent = append(absent, b.ID)
		}
	}
	if found > len(absent) {
		return nil
	}
	m.owned.Store(false)
	return fmt.Errorf("%w: the markers of brokers %v are missing or outdated under %s; mount the same directory or set the same endpoint on "+
		"all brokers, and start or unregister brokers that are down", errUnshared, absent, markerPrefix(img))
}

// Unshared returns an error if this broker has lacked the markers of the others for a while.
func (m *Manager) Unshared() error {
	if err := m.ownerFailure.problem(); errors.Is(err, errUnshared) {
		return err
	}
	return nil
}
