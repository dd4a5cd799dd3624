package tier

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// The rehearsal of a restore has no store, or may only read it. Such a cluster serves the tiered records from the
// source, and lacks nothing that it has ever had, so the missing uploads are only a warning.

// onlyReadsSource reports whether a cluster was restored, and has tiered nothing itself.
func onlyReadsSource(img *metadata.Image) bool {
	if img.RestoreOrigin() == nil {
		return false
	}
	own := func(p *metadata.Partition) bool { return p.Tier().Manifest.Cluster == img.ClusterID() }
	for t := range img.Topics() {
		if t.Tiered() && slices.ContainsFunc(t.Partitions, own) {
			return false
		}
	}
	return true
}

// rehearsesWithoutStore reports whether a restored cluster has never been given a store.
func rehearsesWithoutStore(img *metadata.Image) bool {
	configured := func(b *metadata.Broker) bool { return b.Store != "" || b.StoreError != "" }
	return !slices.ContainsFunc(img.DataBrokers(), configured) && onlyReadsSource(img)
}

// rehearsesReadOnly reports whether the store has denied this broker of a restored cluster its first write.
func (m *Manager) rehearsesReadOnly(claimErr error) bool {
	img := m.o.Cluster.Image()
	return errors.Is(claimErr, objectstore.ErrDenied) && !m.Owned() && hasTieredTopic(img) && onlyReadsSource(img)
}

func rehearsalWarning(cause string) []problem.Problem {
	return []problem.Problem{{Kind: problem.ObjectStore, Warning: true, Message: fmt.Sprintf(
		"the restored cluster reads its tiered records from the source and uploads nothing, which is enough only for a rehearsal; "+
			"to keep the cluster, give all brokers a remote.storage.url that they can write to (%s)", cause)}}
}
