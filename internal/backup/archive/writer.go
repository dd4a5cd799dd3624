package archive

import (
	"cmp"
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// maxSubstitutes is the number of other roots that Writer tries.
const maxSubstitutes = 16

// Writer returns the description of the cluster that wrote a point, which is nil for release 0.4.0. Only the root has it, so
// the nearest intact root substitutes for a missing or corrupt one. Without any, the error is the fault of the point's root.
func (a *Archive) Writer(ctx context.Context, p metadata.BackupPoint) (*point.Writer, error) {
	root, fault := a.Root(ctx, p)
	if !IsFault(fault) {
		return root.Writer, fault
	}
	others, err := a.Points(ctx)
	if err != nil {
		return nil, err
	}
	others = slices.DeleteFunc(others, func(other metadata.BackupPoint) bool { return other == p })
	distance := func(other metadata.BackupPoint) int64 { return max(other.Time-p.Time, p.Time-other.Time) }
	slices.SortStableFunc(others, func(x, y metadata.BackupPoint) int { return cmp.Compare(distance(x), distance(y)) })
	for _, other := range others[:min(len(others), maxSubstitutes)] {
		if root, err := a.Root(ctx, other); !IsFault(err) {
			return root.Writer, err
		}
	}
	return nil, fault
}
