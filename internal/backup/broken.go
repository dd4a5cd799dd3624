package backup

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// The coordinator's audit covers the objects of the next point. A sweep lists all objects and knows the references of
// all points, so it also finds the losses of earlier points.

// brokenPoints are the points, among the kept ones and the newest complete one, that need a lost object.
type brokenPoints struct {
	all  []metadata.BackupPoint
	kept []metadata.BackupPoint // sorted
}

// keptLoss returns why a restore of a kept point would lack records, or "".
func (m *Manager) keptLoss() string {
	broken := m.damage.broken.Load()
	if broken == nil || len(broken.kept) == 0 {
		return ""
	}
	id := broken.kept[0].ID
	return fmt.Sprintf("the last sweep found that kept restore point %d needs objects that are missing or corrupt, which "+
		"'chronik-server backup verify %d' lists; replace the objects, or release the point", id, id)
}

// findBrokenPoints records the points that need lost objects. lost must come from the references of an earlier sweep,
// because a listing can miss the objects that are written meanwhile.
func (m *Manager) findBrokenPoints(ctx context.Context, lost map[string]span, kept point.Kept, points []metadata.BackupPoint,
	complete metadata.BackupPoint,
) error {
	cluster, r := m.o.Cluster.Image().ClusterID(), &m.references
	spans := map[span]bool{}
	for s := range maps.Values(lost) {
		spans[s] = true
	}
	affected := slices.DeleteFunc(kept.With(points), func(p metadata.BackupPoint) bool { return !anyIncludes(spans, p.ID) })
	if len(lost) > r.lost && len(affected) > 0 {
		m.o.Logger.Warn("objects of restore points are missing or corrupt", "objects", len(lost), "first_point", affected[0].ID,
			"last_point", affected[len(affected)-1].ID, "advice", "check the points with 'chronik-server backup verify'")
	}
	r.lost = len(lost)

	check, broken := &lossCheck{archive.New(m.store, cluster), lost, map[archive.Range]error{}}, &brokenPoints{}
	for _, p := range affected {
		if p != complete && !kept.Has(p) {
			continue
		}
		err := check.run(ctx, p)
		if err == nil {
			continue
		}
		if !archive.IsFault(err) {
			return fmt.Errorf("cannot check restore point %d for lost objects: %w", p.ID, err)
		}
		broken.all = append(broken.all, p)
		if kept.Has(p) {
			broken.kept = append(broken.kept, p)
		}
	}
	m.damage.broken.Store(broken)
	return nil
}

func anyIncludes(spans map[span]bool, sequence int64) bool {
	for s := range spans {
		if s.first <= sequence && sequence <= s.last {
			return true
		}
	}
	return false
}

// lostAmong returns the referenced objects that a sorted listing lacks, or that are marked as corrupt. An index or a base
// is lost only together with its copy. It then appears under the key of a data object, because the references lack kinds.
func (r *references) lostAmong(cluster string, keys []string) map[string]span {
	listed := func(key string) bool {
		_, found := slices.BinarySearch(keys, key)
		return found
	}
	names := map[point.Name]bool{}
	for _, key := range keys {
		if name, _, ok := point.ParseKey(cluster, key); ok && !listed(key+corruptSuffix) {
			names[name] = true
		}
	}
	lost := map[string]span{}
	for name, s := range r.objects {
		if !names[name] {
			lost[name.Key(cluster, point.KindData)] = s
		}
	}
	own := manifest.ClusterPrefix(cluster)
	for key, s := range r.tiered {
		if strings.HasPrefix(key, own) && (r.unlisted[key] || r.marked[key]) {
			lost[key] = s
		}
	}
	return lost
}

// lossCheck reads what points need from the objects that seem lost. An index also refers to uploads for later points, and
// a corruption marker remains after the operator has replaced its object.
type lossCheck struct {
	archive  *archive.Archive
	suspects map[string]span
	results  map[archive.Range]error // points share most of their ranges
}

// run returns the first error that a restore of a point would get from the suspects.
func (c *lossCheck) run(ctx context.Context, p metadata.BackupPoint) error {
	x, err := c.archive.Load(ctx, p)
	if err != nil {
		return err
	}
	for _, l := range x.Logs {
		ranges := c.archive.Ranges(l, 0)
		if !l.Tier.Empty() && l.Tier.Manifest.Cluster == p.Cluster {
			tiered, err := c.archive.Tiered(ctx, l)
			if err != nil {
				return err
			}
			ranges = append(ranges, tiered.Ranges...)
		}
		for _, r := range ranges {
			if err := c.read(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *lossCheck) read(ctx context.Context, r archive.Range) error {
	_, suspect := c.suspects[r.Key]
	if _, known := c.results[r]; suspect && !known {
		for _, err := range c.archive.Read(ctx, []archive.Range{r}, 0, math.MaxInt64) {
			c.results[r] = err
		}
	}
	return c.results[r]
}
