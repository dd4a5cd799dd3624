package purge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

func (p *Plan) obstruct(format string, args ...any) {
	p.Obstacles = append(p.Obstacles, fmt.Sprintf(format, args...))
}

func (p *Plan) since(millis int64) time.Duration {
	return (time.Duration(max(p.o.Now-millis, 0)) * time.Millisecond).Round(time.Second)
}

func (p *Plan) findObstacles(ctx context.Context) error {
	if err := p.checkInactive(ctx); err != nil {
		return err
	}
	if p.Kept > 0 && !p.o.DeleteKept {
		p.obstruct("%d of its points are kept; to delete them too, add --delete-kept", p.Kept)
	}
	for _, other := range slices.Sorted(maps.Keys(p.others)) {
		if err := errors.Join(p.checkReader(ctx, other), p.checkPoints(ctx, other)); err != nil {
			return fmt.Errorf("check whether cluster %s needs the objects: %w", other, err)
		}
	}
	if err := p.checkCopies(ctx); err != nil {
		return fmt.Errorf("check this cluster's copies of the tiered records: %w", err)
	}
	return nil
}

// checkInactive needs the owner object, because a running cluster may have disabled its backups.
func (p *Plan) checkInactive(ctx context.Context) error {
	activity, err := tier.LastActivity(ctx, p.o.Store, p.o.Cluster)
	if err != nil && !errors.Is(err, tier.ErrCorruptOwner) { // which only hides when the cluster last ran
		return err
	}
	p.LastWrite = max(p.LastWrite, activity.Time)
	switch {
	case p.o.InactiveFor == 0:
	case p.LastWrite > 0 && p.since(p.LastWrite) < p.o.InactiveFor:
		p.obstruct("it wrote to the store %v ago, and may still be running; wait, or lower --inactive-for", p.since(p.LastWrite))
	case activity.Time == 0:
		p.obstruct("the store does not show when it last ran; if it is permanently stopped, add --inactive-for 0")
	}
	return nil
}

// checkReader finds a restore or a fork that is still copying. Its owner object does not say from which cluster.
// The age of that object does not matter, because a stopped cluster may start again.
func (p *Plan) checkReader(ctx context.Context, other string) error {
	if other == p.o.Caller {
		return nil
	}
	activity, err := tier.LastActivity(ctx, p.o.Store, other)
	ignored := slices.Contains(p.o.IgnoredReaders, other)
	switch age := p.since(activity.Time); {
	case ignored && errors.Is(err, tier.ErrCorruptOwner):
		return nil
	case !activity.Borrows:
	case !ignored:
		p.obstruct("cluster %s was copying another cluster's records %v ago; wait until it has finished and has run a sweep; "+
			"if it is permanently stopped, add --ignore-reader %s", other, age, other)
	case age < p.o.InactiveFor:
		p.obstruct("cluster %s was copying another cluster's records %v ago, and may still be running; wait, or lower --inactive-for",
			other, age)
	}
	return err
}

// checkPoints finds points of another cluster that refer to the tiered objects. Any point may be the first to do so,
// because a topic can be excluded or stale in the earlier ones.
func (p *Plan) checkPoints(ctx context.Context, other string) error {
	if p.Tiered.Objects == 0 {
		return nil
	}
	a := archive.New(p.o.Store, other)
	points, err := a.Points(ctx)
	if err != nil {
		return err
	}
	kept, err := a.Kept(ctx)
	if err != nil {
		return err
	}
	for _, summary := range a.Summaries(ctx, kept.With(points)) {
		needs, err := p.neededBy(ctx, a, summary)
		if err != nil && !archive.IsFault(err) {
			return err
		}
		if needs {
			p.obstruct("point %d of cluster %s (%s) needs its tiered objects; wait until 'chronik-server backup list --from %s' "+
				"shows no such point, or delete those points", summary.ID, other, point.FormatTime(summary.BackupPoint), other)
			return nil
		}
	}
	return nil
}

// neededBy reports whether a point refers to a tiered object of the cluster.
func (p *Plan) neededBy(ctx context.Context, a *archive.Archive, summary archive.Summary) (bool, error) {
	// A point with a missing or corrupt root can still be restored.
	if !summary.Borrows && !archive.IsFault(summary.Err) {
		return false, summary.Err
	}
	index, err := a.Load(ctx, summary.BackupPoint)
	if err != nil {
		return false, err
	}
	prefix := manifest.ClusterPrefix(p.o.Cluster)
	for _, l := range index.Logs {
		if !l.Borrows || l.Tier.Empty() {
			continue
		}
		history, _, err := a.TieredKeys(ctx, l, nil)
		if archive.IsFault(err) { // the lender is in another store, or a restore would rebuild the manifest from its objects
			if p.mayHaveLent(l, summary) {
				return true, nil
			}
			continue
		}
		if err != nil {
			return false, err
		}
		for _, keys := range history {
			if slices.ContainsFunc(keys, func(k archive.TieredKey) bool { return strings.HasPrefix(k.Key, prefix) }) {
				return true, nil
			}
		}
	}
	return false, nil
}

// mayHaveLent reports whether the cluster is a known source of a log whose manifest is unreadable.
func (p *Plan) mayHaveLent(l *point.Log, summary archive.Summary) bool {
	return l.Tier.Manifest.Cluster == p.o.Cluster || summary.Writer != nil && summary.Writer.Origin.Cluster == p.o.Cluster
}
