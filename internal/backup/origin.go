package backup

import (
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// describeOrigin returns nil unless the cluster was restored from a backup. complete is its newest complete point.
//
// The operator deletes the source on this report, so whatever cannot be checked counts as a dependency.
func (m *Manager) describeOrigin(ctx context.Context, img *metadata.Image, complete metadata.BackupPoint) *adminv1.ClusterRestore {
	origin := img.RestoreOrigin()
	if origin == nil {
		return nil
	}
	r := &adminv1.ClusterRestore{
		Store: origin.GetStore(), ClusterId: origin.GetClusterId(), LoweredTopics: origin.GetLoweredTopics(),
		Point: &adminv1.RestorePoint{Id: origin.GetPointId(), Time: origin.GetPointTimeMs(), Partial: origin.GetPartial()},
	}
	for _, l := range origin.GetLowered() {
		r.Lowered = append(r.Lowered, &adminv1.ClusterRestore_Lowered{Topic: l.GetTopic(), SourceFactor: l.GetSourceFactor(), Factor: l.GetFactor()})
	}
	r.Dropped = droppedTopics(img)
	r.DroppedTopics = int32(len(r.Dropped))
	if origin.GetReleased() {
		return r
	}
	fromSource := func(p metadata.BackupPoint) bool { return p.Cluster == origin.GetClusterId() }
	r.OnlyBackup = complete.ID == 0
	r.SourceNeeded = img.NeedsRestoreSource() || slices.ContainsFunc(img.RestoreSources(), fromSource) || r.GetOnlyBackup() && m.Enabled()
	if r.GetSourceNeeded() || r.GetOnlyBackup() || m.independent.Load() {
		return r
	}
	if m.store == nil {
		r.SourceNeeded = true
		return r
	}
	a := archive.New(m.store, img.ClusterID())
	if r.SourceNeeded = mayBorrow(ctx, a, complete); r.GetSourceNeeded() {
		return r
	}
	points, err := a.Points(ctx)
	r.OlderPointsNeedSource = err != nil || len(points) == 0 || m.anyMayBorrow(ctx, a, points)
	m.independent.Store(!r.GetOlderPointsNeedSource())
	return r
}

// anyMayBorrow checks all points, because a topic can be excluded or stale in the oldest ones. Each call continues
// after the points that earlier calls have cleared, so it usually reads one batch of roots.
func (m *Manager) anyMayBorrow(ctx context.Context, a *archive.Archive, points []metadata.BackupPoint) bool {
	const batchSize = 16
	cleared := m.independentUntil.Load()
	points = slices.DeleteFunc(points, func(p metadata.BackupPoint) bool { return p.ID <= cleared })
	for batch := range slices.Chunk(points, batchSize) {
		for _, summary := range a.Summaries(ctx, batch) {
			if summary.Err != nil || summary.Borrows {
				return true
			}
			m.independentUntil.Store(summary.ID)
		}
	}
	return false
}

func mayBorrow(ctx context.Context, a *archive.Archive, p metadata.BackupPoint) bool {
	root, err := a.Root(ctx, p)
	return err != nil || root.Borrows
}

// droppedTopics returns the topics that the cluster's restore has dropped, unless they have been restored since.
func droppedTopics(img *metadata.Image) (names []string) {
	for _, name := range img.RestoreOrigin().GetDropped() {
		if t := img.TopicByName(name); t == nil || t.Restore == nil || t.Restore.Active() {
			names = append(names, name)
		}
	}
	return names
}
