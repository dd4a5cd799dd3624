package moves

import (
	"time"

	"github.com/chronik-stream/chronik/internal/storage"
)

const (
	// quotaAfter is how long a directory must stay full despite free space for a quota to be the cause. A directory that has
	// just gained space is full until it has restored its reserve.
	quotaAfter = 3 * time.Second
	// quotaAge is how long automatic moves avoid a directory that has reached a quota. Its free space would attract them.
	quotaAge = time.Hour
)

// quota is what is known of a limit that the free space of a directory does not show.
type quota struct {
	fullSince time.Time // zero unless the directory is full despite free space
	reachedAt time.Time
}

// checkQuota reports whether a directory is at a quota now, and whether it recently was.
func (m *Mover) checkQuota(dir *storage.Directory, d *disk) (now, recently bool) {
	q := m.quotas[dir.ID()]
	switch {
	case !dir.Full() || d.crowded():
		q.fullSince = time.Time{}
	case q.fullSince.IsZero():
		q.fullSince = time.Now()
	case time.Since(q.fullSince) >= quotaAfter:
		now, q.reachedAt = true, time.Now()
	}
	m.quotas[dir.ID()] = q
	return now, time.Since(q.reachedAt) < quotaAge
}

// ranOutOfSpace records that a move has filled its destination. The files of the move must still exist.
func (m *Mover) ranOutOfSpace(to *storage.Directory) {
	if d := m.measure(to); !d.crowded() {
		m.quotas[to.ID()] = quota{reachedAt: time.Now()}
	}
}
