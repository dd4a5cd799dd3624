package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/tier"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// createBackoff is the pause before Create asks again for the coordinator.
const createBackoff = 200 * time.Millisecond

// Create returns a point that has everything that was committed before the call. It works while backups are disabled.
func (m *Manager) Create(ctx context.Context) (*adminv1.RestorePoint, error) {
	for {
		img := m.o.Cluster.Image()
		if err := m.available(img); err != nil {
			return nil, err
		}
		if err := m.o.Owner.Unshared(); err != nil { // only the operator can fix that
			return nil, metadata.Errorf(metadata.CodeInvalidConfig, "node %d cannot create a restore point: %v", m.o.NodeID, err)
		}
		if coordinator := coordinatorOf(img); coordinator >= 0 {
			if p, err := m.client(coordinator).Create(ctx, &backupv1.CreateRequest{}); err == nil {
				created := describe(metadata.BackupPointOf(p))
				created.Borrows = tier.Borrows(img) // img precedes the cut, and a cluster never borrows again
				return created, nil
			}
		}
		if clock.Sleep(ctx, createBackoff) != nil {
			reason := cmp.Or(m.Status(context.WithoutCancel(ctx)).GetError(), "the upload continues")
			return nil, metadata.Errorf(metadata.CodeRequestTimedOut, "the restore point is not written yet: %s", reason)
		}
	}
}

// Points implements tier.Backups.
func (m *Manager) Points(ctx context.Context) ([]metadata.BackupPoint, error) {
	return archive.New(m.store, m.o.Cluster.Image().ClusterID()).Points(ctx)
}

// List returns the points of a cluster in this cluster's store, or the clusters that have points there.
func (m *Manager) List(ctx context.Context, req *adminv1.ListBackupsRequest) (*adminv1.ListBackupsResponse, error) {
	img := m.o.Cluster.Image()
	if err := m.available(img); err != nil {
		return nil, err
	}
	a := archive.New(m.store, cmp.Or(req.GetClusterId(), img.ClusterID()))
	points, err := a.Points(ctx)
	if err != nil {
		return nil, storeError(err)
	}
	list := &adminv1.ListBackupsResponse{}
	if len(points) == 0 || req.GetClusters() {
		if err := m.listClusters(ctx, list); err != nil {
			return nil, storeError(err)
		}
		return list, nil
	}
	kept, err := a.Kept(ctx)
	if err != nil {
		return nil, storeError(err)
	}
	points = kept.With(points)
	list.Total = int32(len(points))
	if limit := int(req.GetLimit()); limit > 0 {
		points = points[max(len(points)-limit, 0):]
	}
	for _, s := range a.Summaries(ctx, points) {
		p := describe(s.BackupPoint)
		p.Topics, p.Partitions, p.StalePartitions, p.Bytes, p.Borrows = s.Topics, s.Partitions, s.Stale, s.Bytes, s.Borrows
		p.Kept = kept.Has(s.BackupPoint)
		if s.Err != nil {
			p.Error = strings.ToValidUTF8(s.Err.Error(), "?")
		}
		list.Points = append(list.Points, p)
	}
	return list, nil
}

// Delete deletes a point. Sweeps then delete the objects that only it needs.
func (m *Manager) Delete(ctx context.Context, id int64) error {
	found, err := m.findPoint(ctx, "delete", id)
	if err != nil {
		return err
	}
	if err := m.o.Cluster.Sync(ctx); err != nil {
		return err
	}
	img, p := m.o.Cluster.Image(), found.BackupPoint
	state := img.Backup()
	switch newest := p == state.Latest || p == state.Complete; {
	case found.kept.Has(p):
		return metadata.Errorf(metadata.CodeInvalidRequest, "cannot delete restore point %d, because it is kept; "+
			"run 'chronik-server backup release %d' first", id, id)
	case slices.Contains(img.RestoreSources(), p):
		return metadata.Errorf(metadata.CodeInvalidRequest, "a restore is reading point %d; wait for it, or delete the topic that it restores", id)
	case newest && m.Enabled():
		return metadata.Errorf(metadata.CodeInvalidRequest, "cannot delete restore point %d, because it is the newest, or the newest complete "+
			"one; wait for the next point, or set backup.enable=false", id)
	case newest:
		others := slices.DeleteFunc(found.all, func(other metadata.BackupPoint) bool { return other == p })
		if err := m.submit(ctx, state, stateWith(state, others), nil); err != nil {
			return err
		}
	}
	if err := m.store.Delete(ctx, point.RootKey(p)); err != nil {
		return storeError(err)
	}
	m.o.Logger.Info("deleted a restore point", "point", id)
	return nil
}

// stateWith returns the successor of a state that has only the given points, and no index to continue from.
func stateWith(old metadata.BackupState, points []metadata.BackupPoint) metadata.BackupState {
	next := metadata.BackupState{Cluster: old.Cluster, Sequence: old.Sequence + 1}
	for _, p := range points {
		if next.Latest = p; !p.Partial {
			next.Complete = p
		}
	}
	return next
}

func storeError(cause error) error {
	return &metadata.Error{Code: metadata.CodeUnknownServerError, Message: fmt.Sprintf("the request to the object store failed: %v", cause)}
}
