package restore

import (
	"context"
	"fmt"
	"slices"
	"sort"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// The functions in this file explain why a restored topic may not have the records that the operator expects. They ignore
// unreadable points, which must not prevent a restore from an intact one. Lists of points have the newest first.

// namesakeGap is the number of points before a topic's first point that are searched for an earlier topic of that name.
// A client that creates a deleted topic again does so within seconds, and a full search would read every point.
const namesakeGap = 16

// partialWarnings reports that the point after s is partial and has a later state of the topic.
func partialWarnings(ctx context.Context, s *source, points []metadata.BackupPoint, topic string) []string {
	i := slices.Index(points, s.name)
	if i < 1 || !points[i-1].Partial {
		return nil
	}
	if next, _ := openIfContains(ctx, s.archive, points[i-1], topic); next == nil {
		return nil
	}
	return []string{fmt.Sprintf("partial points after point %d have a later state of the topic; to use them, restore it with --allow-partial", s.name.ID)}
}

// namesakeWarnings reports that the topic in s has replaced a deleted topic of the same name.
func namesakeWarnings(ctx context.Context, s *source, points []metadata.BackupPoint, topic string) []string {
	id, older := s.topicID(ctx, topic), points[slices.Index(points, s.name)+1:]
	// The points that contain one topic ID are consecutive.
	older = older[sort.Search(len(older), func(i int) bool { return newSource(s.archive, older[i]).topicID(ctx, topic) != id }):]
	earlier, _ := firstWith(ctx, s.archive, older[:min(len(older), namesakeGap)], topic)
	if earlier == nil || earlier.topicID(ctx, topic) == id {
		return nil
	}
	return []string{fmt.Sprintf("topic %s was deleted and created again after %s, and this restores the new topic; to restore the deleted one, use --point %d",
		topic, point.FormatTime(earlier.name), earlier.name.ID)}
}

// topicID returns the zero ID if the point lacks the topic or is unreadable.
func (s *source) topicID(ctx context.Context, topic string) metadata.ID {
	c, err := s.contents.get(ctx)
	if err != nil || c.logs(topic) == nil {
		return metadata.ID{}
	}
	return c.image.TopicByName(topic).ID
}

// staleWarnings reports the partitions that were offline at a partial point.
func staleWarnings(logs []*point.Log) []string {
	var stale []int32
	for _, l := range logs {
		if l.Stale {
			stale = append(stale, l.Index)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the point has an earlier state of %d of the topic's %d partitions, starting with partition %d", len(stale), len(logs), stale[0])}
}
