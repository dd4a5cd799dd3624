package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

// createBackoff is the pause before Create asks again for the coordinator.
const createBackoff = 200 * time.Millisecond

// Create returns a point that has everything that was committed before the call. It works while backups are disabled.
func (m *Manager) Create(ctx context.Context) (metadata.BackupPoint, error) {
	for {
		img := m.o.Cluster.Image()
		if err := m.available(img); err != nil {
			return metadata.BackupPoint{}, err
		}
		if coordinator := coordinatorOf(img); coordinator >= 0 {
			if p, err := m.client(coordinator).Create(ctx, &backupv1.CreateRequest{}); err == nil {
				return metadata.BackupPointOf(p), nil
			}
		}
		if clock.Sleep(ctx, createBackoff) != nil {
			reason := cmp.Or(m.Status(context.WithoutCancel(ctx)).Failure, "the upload continues")
			return metadata.BackupPoint{}, metadata.Errorf(metadata.CodeRequestTimedOut, "the restore point is not written yet: %s", reason)
		}
	}
}

// Listing is the result of List.
type Listing struct {
	Points []archive.Summary // the oldest first
	Total  int
	// Clusters has all clusters with points in the store, if the requested one has none.
	Clusters []string
}

// List returns the newest points of a cluster in this cluster's store. An empty id stands for this cluster, and a limit
// of 0 for all points.
func (m *Manager) List(ctx context.Context, cluster string, limit int) (l Listing, err error) {
	img := m.o.Cluster.Image()
	if err := m.available(img); err != nil {
		return l, err
	}
	a := archive.New(m.store, cmp.Or(cluster, img.ClusterID()))
	points, err := a.Points(ctx)
	if err == nil && len(points) == 0 {
		l.Clusters, err = archive.Clusters(ctx, m.store)
	}
	if err != nil {
		return l, storeError(err)
	}
	if l.Total = len(points); limit > 0 {
		points = points[max(len(points)-limit, 0):]
	}
	l.Points = a.Summaries(ctx, points)
	return l, nil
}

// Delete deletes a point. Sweeps then delete the objects that only it needs.
func (m *Manager) Delete(ctx context.Context, id int64) error {
	if err := m.available(m.o.Cluster.Image()); err != nil {
		return err
	}
	points, err := archive.New(m.store, m.o.Cluster.Image().ClusterID()).Points(ctx)
	if err != nil {
		return storeError(err)
	}
	if err := m.o.Cluster.Sync(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(points, func(p metadata.BackupPoint) bool { return p.ID == id })
	if i < 0 {
		return metadata.Errorf(metadata.CodeResourceNotFound, "restore point %d does not exist; 'chronik-server backup list' shows the points", id)
	}
	img, p := m.o.Cluster.Image(), points[i]
	state := img.Backup()
	switch newest := p == state.Latest || p == state.Complete; {
	case !m.o.Owner.Owned():
		return metadata.Errorf(metadata.CodeInvalidRequest, "cannot delete restore point %d: %v", id, errNotOwned)
	case slices.Contains(img.RestoreSources(), p):
		return metadata.Errorf(metadata.CodeInvalidRequest, "a restore is reading point %d; wait for it, or delete the topic that it restores", id)
	case newest && m.Enabled():
		return metadata.Errorf(metadata.CodeInvalidRequest, "cannot delete restore point %d, because it is the newest, or the newest complete "+
			"one; wait for the next point, or set backup.enable=false", id)
	case newest:
		if err := m.submit(ctx, state, stateWith(state, slices.Delete(points, i, i+1)), nil); err != nil {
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
