package replica

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file ensures that no replica misses a tombstone or a transaction marker. Each replica's cleaner purges
// them by its own clock and raises the log's purge offset (storage.Log.PurgeOffset). Two rules apply:
//
//  1. A follower whose log ends below the leader's purge offset discards its log and copies it again.
//  2. The leader purges nothing that a live or copying follower has not flushed.
//
// The first rule provides safety. A copy that starts from an empty log is exempt from it, because the cleaner
// purges a tombstone or marker only after an earlier pass has removed the records that it deletes or aborts. The
// second rule keeps that true while the copy runs. Only the leader under which a copy started knows that it is
// exempt, so a leader change restarts a copy that is still below the new leader's purge offset. So does a repair that
// takes the purges of another replica, which the second rule does not bind.

// errPurged means that the follower may not read from its offset. Its next fetch decides what it must do.
var errPurged = errors.New("replica: the log has purged tombstones or markers at or above the fetch offset")

// recopy turns l into the response that makes a follower discard its log, by reporting that the two logs have no
// epoch in common. Followers of version 0.2.0 understand it too.
func recopy(l LeaderLog) LeaderLog {
	l.Diverges, l.Epoch, l.EpochEnd = true, -1, -1
	return l
}

// recopies reports whether l is the response that makes a follower discard its log; see recopy.
func (l *LeaderLog) recopies() bool { return l.Diverges && l.Epoch < 0 }

func (m *Manager) noteRecopy(f *Fetched, message string) {
	m.metrics.recopied.Inc()
	m.opts.Logger.Warn(message,
		"topic", f.Partition.Topic, "partition", f.Partition.Index, "log_end", f.FetchOffset, "leader_log_end", f.Leader.End)
}

// truncationLeavesGaps reports whether a follower must discard its log instead of truncating it at an offset. After an
// unclean election, it may have compacted records that the leader still has. A replica that can be elected keeps its
// log, and so does a tiered one, whose uploaded records a reset would not replace.
func (p *Partition) truncationLeavesGaps(log *storage.Log, offset int64) bool {
	if log.Options().Tiered || !log.CompactedBeyond(offset) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	state, id := p.want.state, p.manager.opts.NodeID
	return !slices.Contains(state.ISR, id) && !slices.Contains(state.ELR, id)
}

// missedPurge reports whether a follower must discard its log because it ends below the leader's purge offset,
// purged, and is not exempt. It also records in follower.copier when a copy from an empty log starts and ends.
func (l *leadership) missedPurge(q *FollowerFetch, purged int64, m *moment) (bool, error) {
	f := l.find(q.Broker)
	if f == nil {
		return false, ErrNotReplica
	}
	purged = max(purged, l.sourcePurges)
	if q.End >= purged && f.copier == 0 {
		return false, nil
	}
	if b := m.img.Broker(q.Broker); b == nil || b.Epoch != q.BrokerEpoch {
		return false, errPurged // the image has another broker epoch, so its ISR and ELR do not apply to this fetch
	}
	if q.Flushed >= purged || f.copier != q.BrokerEpoch {
		f.copier = 0
	}
	if q.End <= q.Start && q.End < purged {
		f.copier = q.BrokerEpoch
	}
	if q.End >= purged || l.exempt(f) {
		return false, nil
	}
	f.end, f.synced, f.early = -1, -1, nil // its earlier fetches must not bring it into the ISR with an empty log
	f.outOfSync()
	return true, nil
}

// noteRepairs ends the exemptions of the copies that overlap a repair; see storage.Log.PurgingRepairs.
func (l *leadership) noteRepairs(counter int64) {
	if counter == l.purgingRepairs && counter%2 == 0 {
		return
	}
	l.purgingRepairs = counter
	for i := range l.followers {
		l.followers[i].copier = 0
	}
}

// ExpectPurges announces that the next batches may lack tombstones and markers below an offset, which a mirror's source has
// purged. This log does not need them, but a replica that has copied further under an earlier leader may. Leader epochs do
// not reveal that replica, because all leaders copy the source's.
func (c *Copy) ExpectPurges(below int64) {
	c.purges = max(c.purges, below)
	p := c.partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead != nil && p.want.epoch == c.epoch {
		p.lead.noteRepairs(c.log.PurgingRepairs())
		p.lead.expectPurges(c.log.PurgeOffset(), c.purges, p.manager.img.Load())
	}
}

// expectPurges exempts the current followers, because they have only records of this log. purged is its purge offset so far.
func (l *leadership) expectPurges(purged, below int64, img *metadata.Image) {
	for i := range l.followers {
		f := &l.followers[i]
		if f.copier == 0 && f.end >= 0 && img.Live(f.id, f.directory) && (f.end >= max(purged, l.sourcePurges) || l.exempt(f)) {
			f.copier = f.brokerEpoch
		}
	}
	l.sourcePurges = below
}

// foreignTail returns the offset to which a member of the ISR or ELR must truncate, if it has copied further under an earlier
// leader, and may lack the tombstones of those records. The member keeps its committed records. hw is the high watermark.
func (l *leadership) foreignTail(q *FollowerFetch, hw int64) (offset int64, found bool) {
	f := l.find(q.Broker)
	offset = max(l.epochStart, hw)
	return offset, f != nil && f.end < 0 && q.LastEpoch >= 0 && l.exempt(f) && offset < q.End && q.End < l.sourcePurges
}

// exempt reports whether a follower may read below the purge offset. That applies to a follower that copies the
// log from the beginning, and to members of the ISR, the proposed ISR and the ELR (eligible leader replicas). They have
// all committed records, so they fetch below the purge offset only if it is too high. They can be elected and
// must never discard their logs.
func (l *leadership) exempt(f *follower) bool {
	return f.copier != 0 || slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) || slices.Contains(l.elr, f.id)
}

// purgeLimit returns the lowest flushed offset of the followers that are live or copying. A fenced or offline
// follower is ignored unless it is copying, so a dead broker or disk does not stop the removal of tombstones.
func (l *leadership) purgeLimit(img *metadata.Image) int64 {
	limit := int64(math.MaxInt64)
	for i := range l.followers {
		f := &l.followers[i]
		if f.copier != 0 || img.Live(f.id, f.directory) {
			limit = min(limit, f.synced)
		}
	}
	return limit
}

// purgeLimit returns the offset from which the cleaner must keep tombstones and markers, for the leader's
// followers, for a backup, or for the groups that would repeat work after a failover. It is the callback of storage.Log.LimitPurges.
func (p *Partition) purgeLimit() int64 {
	if p.offsetsAreOutdated() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead == nil {
		return math.MaxInt64
	}
	limit := p.lead.purgeLimit(p.manager.img.Load())
	if time.Now().Before(p.backup.until) {
		limit = min(limit, p.backup.from)
	}
	return limit
}

// offsetsAreOutdated reports whether groups may have consumed the tombstones of a copy at the source, without their offsets showing
// that here. During a pause or an outage, the tombstones would otherwise expire before the failover.
func (p *Partition) offsetsAreOutdated() bool {
	const shortestPatienceMillis, storedProgressMillis = 5000, 45_000 // other leaders store their progress at other times
	img := p.manager.img.Load()
	state := img.Partition(p.TopicID, p.Index)
	if state == nil || state.Mirror().GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_COPYING {
		return false
	}
	synced, patience := state.Mirror().GetProgress().GetSyncedMs(), max(p.Config().DeleteRetentionMillis/2, shortestPatienceMillis)
	now := clock.Wall{}.NowMillis()
	return synced > 0 && now-synced > patience || img.OffsetsHeld(p.TopicID, now-max(patience, storedProgressMillis))
}

type purgeLease struct {
	from  int64
	until time.Time
}

// KeepTombstones keeps the cleaner from purging at or above the offset from, for the duration d, because a
// backup is still copying those records. It replaces earlier calls.
func (p *Partition) KeepTombstones(from int64, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.backup = purgeLease{from, time.Now().Add(d)}
}

// mayReadPurged reports whether a follower may read below the purge offset in a leader epoch.
func (p *Partition) mayReadPurged(log *storage.Log, broker, leaderEpoch int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead == nil || p.want.epoch != leaderEpoch {
		return false
	}
	p.lead.noteRepairs(log.PurgingRepairs())
	f := p.lead.find(broker)
	return f != nil && p.lead.exempt(f)
}

// checkPurgesLocked protects a follower whose leader runs version 0.2.0, and so does not report its purge
// offset. Any offset gap in the fetched records may have held a tombstone or a marker. A gap therefore makes the
// follower discard its log, unless it is already copying from an empty log in this leader epoch.
func (p *Partition) checkPurgesLocked(f *Fetched) {
	if f.FetchOffset <= p.log.Start() {
		p.copyEpoch = f.LeaderEpoch
	}
	end, gaps := extent(f.FetchOffset, f.Batches)
	switch {
	case gaps && p.copyEpoch == f.LeaderEpoch:
		f.Leader.PurgeOffset = max(f.Leader.Watermark, end)
	case gaps:
		f.Leader = recopy(f.Leader)
	}
	if end >= f.Leader.End {
		p.copyEpoch = noEpoch
	}
}

const noEpoch = -1

// extent returns where batches that were fetched from an offset end, and whether they skip any offset.
func extent(from int64, batches []record.Batch) (end int64, gaps bool) {
	end = from
	for _, b := range batches {
		gaps = gaps || b.BaseOffset() > end || b.Count() <= b.LastOffsetDelta()
		end = b.LastOffset() + 1
	}
	return end, gaps
}
