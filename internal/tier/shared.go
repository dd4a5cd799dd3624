package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// Equal URLs do not prove that brokers share a store: a directory may not be mounted, and endpoints may differ. So
// each broker leaves an empty marker in the store, and relies on the store only while it finds the markers of most
// brokers there. Markers are never replaced or deleted, so they outlast a broker that is down, and suit a bucket with
// a retention lock.

var errUnshared = errors.New("the brokers may not share one store")

func markerPrefix(img *metadata.Image) string {
	return manifest.ClusterPrefix(img.ClusterID()) + "brokers/"
}

func markerKey(img *metadata.Image, broker int32) string {
	return markerPrefix(img) + strconv.Itoa(int(broker))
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
	if own := markerKey(img, m.o.NodeID); !slices.Contains(keys, own) {
		if marked && m.marked.Swap(false) {
			m.o.Logger.Warn("object store has lost this broker's marker; checking all objects", "store", m.o.Location, "key", own)
			m.auditAll.Store(true)
		}
		if err := m.put(ctx, own, nil); err != nil && !errors.Is(err, objectstore.ErrLocked) { // a concurrent check may be first
			return err
		}
	}
	m.marked.Store(true)

	found, absent := 1, []int32{}
	for _, b := range img.DataBrokers() {
		switch {
		case b.ID == m.o.NodeID || !writesMarker(b):
		case slices.Contains(keys, markerKey(img, b.ID)):
			found++
		default:
			absent = append(absent, b.ID)
		}
	}
	if found > len(absent) {
		return nil
	}
	m.owned.Store(false)
	return fmt.Errorf("%w: the markers of brokers %v are missing under %s; mount the same directory or set the same endpoint on "+
		"all brokers, and start or unregister brokers that are down", errUnshared, absent, markerPrefix(img))
}

// Unshared returns an error if this broker has lacked the markers of the others for a while.
func (m *Manager) Unshared() error {
	if err := m.ownerFailure.problem(); errors.Is(err, errUnshared) {
		return err
	}
	return nil
}
