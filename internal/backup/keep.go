package backup

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// keptMarkers is the number of markers of a kept point. The loss of a single one would look like a release.
const keptMarkers = 2

// Keep exempts a point from thinning and expiry. It does nothing if the point is kept already.
func (m *Manager) Keep(ctx context.Context, id int64) error {
	// The sweeper of release 0.4.0 would ignore the marker.
	if err := m.o.Cluster.Image().RequireFeature("kept restore points", metadata.BackupVersion, metadata.LevelKeptPoints); err != nil {
		return err
	}
	found, err := m.findPoint(ctx, "keep", id)
	if err != nil || found.kept.Has(found.BackupPoint) {
		return err
	}
	// A sweep that has not seen the marker may be deleting an expired point. Any other point needs two more sweeps.
	if slices.Contains(point.Expired(found.all, m.o.Clock.NowMillis(), m.o.Settings().Retention), found.BackupPoint) {
		return metadata.Errorf(metadata.CodeInvalidRequest, "cannot keep restore point %d, because it has expired, and a sweep "+
			"may be deleting it; keep another point", id)
	}
	return m.putKeptMarkers(found.BackupPoint, func(key string) error { return m.putBytes(ctx, key, nil) })
}

// KeepNewest implements tier.Backups.
func (m *Manager) KeepNewest(ctx context.Context) error {
	if err := m.o.Cluster.Image().RequireFeature("kept restore points", metadata.BackupVersion, metadata.LevelKeptPoints); err != nil {
		return err
	}
	points, err := m.Points(ctx)
	if err != nil {
		return storeError(err)
	}
	// The markers precede the adoption, so that no sweep runs without them. The cluster does not own the store yet.
	put := func(key string) error { return m.store.Put(ctx, key, bytes.NewReader(nil), 0) }
	newest := stateWith(metadata.BackupState{}, points)
	for _, p := range slices.Compact([]metadata.BackupPoint{newest.Latest, newest.Complete}) {
		if p.ID > 0 && err == nil {
			err = m.putKeptMarkers(p, put)
		}
	}
	return err
}

func (m *Manager) putKeptMarkers(p metadata.BackupPoint, put func(key string) error) error {
	for range keptMarkers {
		if err := put(point.KeepKey(p, rand.Uint64())); err != nil {
			return storeError(err)
		}
	}
	m.o.Logger.Info("exempted a restore point from expiry", "point", p.ID)
	return nil
}

// Release lets a kept point expire like any other. It does nothing if the point is not kept.
func (m *Manager) Release(ctx context.Context, id int64) error {
	found, err := m.findPoint(ctx, "release", id)
	if err != nil || !found.kept.Has(found.BackupPoint) {
		return err
	}
	for _, key := range found.kept[found.BackupPoint] {
		if err := m.store.Delete(ctx, key); err != nil {
			return metadata.Errorf(metadata.CodeUnknownServerError, "cannot release restore point %d: %v; if the bucket has a "+
				"retention lock, try again after it has expired", id, err)
		}
	}
	m.o.Logger.Info("released a kept restore point", "point", id)
	return nil
}

// replaceKeptRoots writes the lost roots of kept points again. The marker has the name of the root, and the index its
// content. If the index is lost too, the sweep reports that.
func (m *Manager) replaceKeptRoots(ctx context.Context, kept point.Kept, listed []metadata.BackupPoint) error {
	for p, markers := range kept {
		if slices.Contains(listed, p) {
			continue
		}
		err := m.find(ctx, markers[0]) // the operator may have released and deleted the point during the listing
		if err == nil {
			err = m.replaceRoot(ctx, p)
		}
		if err != nil && !archive.IsFault(err) {
			return fmt.Errorf("cannot replace the lost root of kept restore point %d: %w", p.ID, err)
		}
	}
	return nil
}

func (m *Manager) replaceRoot(ctx context.Context, p metadata.BackupPoint) error {
	x, err := archive.New(m.store, p.Cluster).Load(ctx, p)
	if err != nil {
		return err
	}
	origin, err := m.origin(ctx)
	if err != nil {
		return err
	}
	root := x.Root(p)
	root.Writer = m.writer(origin)
	content, err := root.Encode()
	if err != nil {
		return err
	}
	m.o.Logger.Warn("replacing the lost root of a kept restore point", "point", p.ID)
	return m.putBytes(ctx, point.RootKey(p), content)
}

// foundPoint is a point that the operator wants to change, with all of the cluster's points.
type foundPoint struct {
	metadata.BackupPoint
	all  []metadata.BackupPoint
	kept point.Kept
}

// findPoint returns an error unless a point exists, and the cluster may change it. The error names the action.
func (m *Manager) findPoint(ctx context.Context, action string, id int64) (found foundPoint, err error) {
	img := m.o.Cluster.Image()
	if err := m.available(img); err != nil {
		return found, err
	}
	a := archive.New(m.store, img.ClusterID())
	if found.all, err = a.Points(ctx); err != nil {
		return found, storeError(err)
	}
	if found.kept, err = a.Kept(ctx); err != nil {
		return found, storeError(err)
	}
	known := found.kept.With(found.all)
	i := slices.IndexFunc(known, func(p metadata.BackupPoint) bool { return p.ID == id })
	if i < 0 {
		return found, metadata.Errorf(metadata.CodeResourceNotFound, "restore point %d does not exist; 'chronik-server backup list' shows the points", id)
	}
	if !m.o.Owner.Owned() {
		return found, metadata.Errorf(metadata.CodeInvalidRequest, "cannot %s restore point %d: %v", action, id, errNotOwned)
	}
	found.BackupPoint = known[i]
	return found, nil
}
