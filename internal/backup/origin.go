package backup

import (
	"context"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// sourceNeeded reports whether deleting the source of a cluster restore could lose records. Even after the cluster has
// copied the tiered history, its newest complete point may still refer to the source's objects.
func (m *Manager) sourceNeeded(ctx context.Context, img *metadata.Image) bool {
	if img.NeedsRestoreSource() {
		return true
	}
	complete := img.Backup().Complete
	if complete.ID == 0 || m.store == nil || !mayHaveBorrowed(img) {
		return false
	}
	root, err := archive.New(m.store, complete.Cluster).Root(ctx, complete)
	return err != nil || root.Borrows
}

func mayHaveBorrowed(img *metadata.Image) bool {
	if origin := img.RestoreOrigin(); origin == nil || origin.GetReleased() {
		return false
	}
	for t := range img.Topics() {
		if t.Restore != nil && t.Restore.WholeCluster && t.Tiered() {
			return true
		}
	}
	return false
}
