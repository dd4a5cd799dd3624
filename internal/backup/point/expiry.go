package point

import (
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

const (
	thinAfter = 24 * time.Hour
	thinTo    = time.Hour
)

// Expired returns the points that a cluster no longer keeps. points is sorted, and now is in milliseconds.
//
// The newest point and the newest complete one never expire. Of the points older than a day, each hour keeps its first
// complete point or, without one, its first partial one.
func Expired(points []metadata.BackupPoint, now int64, retention time.Duration) (expired []metadata.BackupPoint) {
	hour := func(p metadata.BackupPoint) int64 { return p.Time / thinTo.Milliseconds() }
	hourly := map[int64]metadata.BackupPoint{}
	var newestComplete metadata.BackupPoint
	for _, p := range points {
		if kept, found := hourly[hour(p)]; !found || kept.Partial && !p.Partial {
			hourly[hour(p)] = p
		}
		if !p.Partial {
			newestComplete = p
		}
	}
	for _, p := range points[:max(len(points)-1, 0)] {
		age := now - p.Time
		if p != newestComplete && (age > retention.Milliseconds() || age > thinAfter.Milliseconds() && p != hourly[hour(p)]) {
			expired = append(expired, p)
		}
	}
	return expired
}
