package archive

import (
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// CurrentAfter returns the points after selected that are partial only because tiered records are lost, in the order of
// points, which has the newest first. They have the current state of every partition, and such a loss can last for
// weeks, so a restore must not skip them by default. Neither may it prefer them: selected may still have the lost records.
func (a *Archive) CurrentAfter(ctx context.Context, selected metadata.BackupPoint, points []metadata.BackupPoint) ([]metadata.BackupPoint, error) {
	later := slices.DeleteFunc(slices.Clone(points), func(p metadata.BackupPoint) bool { return !p.Partial || p.ID <= selected.ID })
	var current []metadata.BackupPoint
	for i, summary := range a.Summaries(ctx, later) {
		stale, err := summary.Stale > 0, summary.Err
		if stale && i == 0 { // a root also counts excluded partitions, but indexes are too large to read them all
			stale, err = a.hasStaleRecords(ctx, summary.BackupPoint)
		}
		if err != nil && !IsFault(err) {
			return nil, err
		}
		if err == nil && !stale {
			current = append(current, summary.BackupPoint)
		}
	}
	return current, nil
}

func (a *Archive) hasStaleRecords(ctx context.Context, p metadata.BackupPoint) (bool, error) {
	index, err := a.Load(ctx, p)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(index.Logs, func(l *point.Log) bool { return l.Stale && !l.Excluded }), nil
}
