package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// The search for a rollback only serves a warning, so it must not delay a restore for long.
const (
	rollbackLoads = 64
	rollbackTime  = 5 * time.Second
)

// rollbackWarnings reports the points before s that have records which the topic then lost, with a disk or in an unclean
// election. Backups continue after such a loss, so the newest point lacks the records that the operator wants to recover.
func rollbackWarnings(ctx context.Context, s *source, points []metadata.BackupPoint, topic string) []string {
	ctx, cancel := context.WithTimeout(ctx, rollbackTime)
	defer cancel()
	points = points[slices.Index(points, s.name):]
	if len(points) == 1 {
		return nil
	}
	r := &rollbackSearch{archive: s.archive, topic: topic, id: s.topicID(ctx, topic)}
	return r.search(ctx, points, r.logs(ctx, s), r.logs(ctx, newSource(s.archive, points[len(points)-1])))
}

// rollbackSearch bisects the points for changes of a topic's leader epochs, because every rollback starts a new one.
type rollbackSearch struct {
	archive *archive.Archive
	topic   string
	id      metadata.ID
	loads   int
}

// logs returns nil if a point lacks the topic or is unreadable.
func (r *rollbackSearch) logs(ctx context.Context, s *source) []*point.Log {
	r.loads++
	c, err := s.contents.get(ctx)
	if err != nil || c.image.TopicByID(r.id) == nil {
		return nil
	}
	return c.logs(r.topic)
}

// search returns a warning for each rollback within points. newer and older are the logs of the first and the last one.
func (r *rollbackSearch) search(ctx context.Context, points []metadata.BackupPoint, newer, older []*point.Log) []string {
	sameEpoch := func(a, b *point.Log) bool { return a.LastEpoch == b.LastEpoch }
	if slices.EqualFunc(newer, older, sameEpoch) || r.loads > rollbackLoads || ctx.Err() != nil {
		return nil
	}
	if len(points) > 2 {
		i := len(points) / 2
		middle := r.logs(ctx, newSource(r.archive, points[i]))
		later := r.search(ctx, points[:i+1], newer, middle) // first, because the search may end early
		return append(later, r.search(ctx, points[i:], middle, older)...)
	}
	var partitions []string
	for i := range min(len(newer), len(older)) {
		if !sameEpoch(newer[i], older[i]) && r.rolledBack(ctx, newer[i], older[i]) {
			partitions = append(partitions, fmt.Sprintf("%s-%d", r.topic, i))
		}
	}
	if len(partitions) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s lost records after %s, with a disk or in an unclean election, and this restore lacks them; "+
		"to recover them, use --point %d", strings.Join(partitions, ", "), point.FormatTime(points[1]), points[1].ID)}
}

// rolledBack reports whether a log is known to have lost or replaced the last records of its older state.
func (r *rollbackSearch) rolledBack(ctx context.Context, l, older *point.Log) bool {
	switch {
	case l.Stale || l.Excluded || older.Start == older.End:
		return false
	case l.End < older.End:
		return true
	case older.End <= l.Chain.Cleaned: // compacted offsets would count as those of a later epoch
		return false
	}
	common, err := r.archive.LowerToEpoch(ctx, l, older.End, older.LastEpoch+1)
	return err == nil && common < older.End
}
