package tier

import (
	"context"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// A snapshot of a running cluster's disks has the current owner token. After a revert to it, nothing would distinguish
// the later uploads from garbage. So the sweeper renews the token after commits, at most once per check interval.

// maxOwnerObjects keeps the listing of the owner check to one page if sweeps are rare, or a lock prevents deletions.
const maxOwnerObjects = 500

// hasCommit reports whether a partition of a delta has a newer pointer than it had in the image before.
func hasCommit(before, img *metadata.Image, d *metadata.Delta) bool {
	for _, changed := range d.Topics() {
		t := img.TopicByID(changed.ID)
		if t == nil || !t.Tiered() {
			continue
		}
		for p := range changed.Partitions(t) {
			if old := before.Partition(t.ID, p.Index); old != nil && old.Tier().Version < p.Tier().Version {
				return true
			}
		}
	}
	return false
}

func (m *Manager) runRenewals(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.renewNow:
		}
		for m.renewAfterCommit(ctx) != nil { // the owner check reports the error
			if clock.Sleep(ctx, m.checkInterval()) != nil {
				return
			}
		}
		if clock.Sleep(ctx, m.checkInterval()) != nil {
			return
		}
	}
}

// renewAfterCommit does nothing while backups are enabled. Their points reveal a revert too, and a renewal would make
// the controller reject the point that is being written.
func (m *Manager) renewAfterCommit(ctx context.Context) error {
	owner := m.o.Cluster.Image().StoreOwner()
	if owner.Sweeper != m.o.NodeID || m.backups != nil && m.backups.Enabled() || m.ownerObjects.Load() >= maxOwnerObjects {
		return nil
	}
	if !m.Owned() {
		return errNotOwned
	}
	return m.claim(ctx, owner.Sequence)
}
