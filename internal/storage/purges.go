package storage

import (
	"math"
	"sync/atomic"
)

// Compaction purges a tombstone or a transaction marker after its delete horizon has passed. A replica that
// has the deleted value or the transaction's data, but not the purged record, cannot catch up correctly. Each
// log therefore tracks a purge offset, which package replica uses to decide whether a follower must copy the
// log again. See docs/development/formats/compaction.md.
//
// The cleaner purges only below the durable clean point, so the clean point bounds the log's own purges after
// a restart. A log that was copied from a leader also lacks what the leader had purged. That inherited offset
// can lie above the clean point and has a separate file. A repair that lowers the clean point stores the purge
// offset in that file too (rangeRepair.markDirty).

// inheritedPurgesName is the file of inherited purge offsets.
const inheritedPurgesName = "purge-offset-checkpoint"

func newInheritedPurges(d *Directory) *offsetFile {
	return newOffsetFile(d, inheritedPurgesName, func(l *Log) int64 {
		if offset := l.cleaning.inherited.Load(); offset > 0 {
			return offset
		}
		return -1
	})
}

// PurgeOffset returns an offset at and above which compaction has purged no tombstone and no transaction
// marker. It may be higher than necessary. It rises before the records disappear, so a reader that checks it
// after a read knows whether the result may lack purged records.
func (l *Log) PurgeOffset() int64 {
	return min(max(l.cleaning.purged.Load(), l.cleaning.inherited.Load()), l.End())
}

// PurgingRepairs returns a counter that rises before and after each repair that takes records from a replica with purges,
// so it is odd meanwhile. Such a repair ignores LimitPurges, and can remove the tombstones of values that a copy already has.
func (l *Log) PurgingRepairs() int64 { return l.cleaning.repairs.Load() }

// LimitPurges prevents the cleaner from purging tombstones and markers at or above the offset that limit
// returns. The cleaner calls limit once per pass, without holding the log's mu or maint.
func (l *Log) LimitPurges(limit func() int64) { l.cleaning.limit.Store(&limit) }

func (l *Log) purgeLimit() int64 {
	if limit := l.cleaning.limit.Load(); limit != nil {
		return (*limit)()
	}
	return math.MaxInt64
}

// settledEnd returns an offset below which the records have been in this log for the retention of tombstones. A copy needs
// it because its batches arrive with their source's delete horizons, so its own readers would get less time. Only the
// cleaner calls it. After a restart, the wait begins again.
func (l *Log) settledEnd(now, retentionMillis int64) int64 {
	if c := &l.cleaning; c.arrivedAt.Load() == 0 || now-c.arrivedAt.Load() >= retentionMillis {
		l.mu.Lock() // a truncation lowers both offsets
		defer l.mu.Unlock()
		c.settled.Store(c.arrived.Swap(l.End()))
		c.arrivedAt.Store(now)
	}
	return l.cleaning.settled.Load()
}

// restorePurges sets the purge offset of a recovered log. known means that it had a recovery point.
func (d *Directory) restorePurges(l *Log, known bool) {
	purged := l.cleaning.point.Load()
	if purged == 0 {
		// A clean point of 0 means that the log may have offset gaps, but no pass is known to have completed
		// here. Version 0.2.0 may have copied the log without recording the inherited offset, or the clean point
		// was lost. Assume purges up to the high watermark.
		purged = l.RetentionBound()
	}
	inherited := d.inheritedPurges.stored(l.id.String())
	_, relocated := d.relocated.points[l.id.String()]
	if l.cleaning.point.Load() == 0 && inherited < 0 && (!known || relocated) {
		// The log's files were moved or restored without the directory's offsets, so any gap may be a purge.
		inherited = l.End()
	}
	l.cleaning.purged.Store(purged)
	l.cleaning.inherited.Store(inherited)
	if l.Err() == nil {
		l.lowerPurges(l.End())
	}
}

// lowerPurges caps the purge offsets and those of settledEnd at end, the log end after a truncation or a
// recovery. It does not write purge-offset-checkpoint: if that file keeps a higher offset, the only cost is
// that a follower may copy the log again needlessly.
func (l *Log) lowerPurges(end int64) {
	for _, offset := range []*atomic.Int64{&l.cleaning.purged, &l.cleaning.inherited, &l.cleaning.settled, &l.cleaning.arrived} {
		if offset.Load() > end {
			offset.Store(end)
		}
	}
}

// inheritPurges durably raises each log's inherited purge offset to the leader's, if the log ends below that
// offset. One write serves all logs. If the write fails, it sets Err of the appends that needed it. It clears
// Err of all other appends.
func (d *Directory) inheritPurges(appends []Replicated) {
	var changes []inheritance
	for i := range appends {
		a := &appends[i]
		a.Err = nil
		if inherited := &a.Log.cleaning.inherited; a.PurgeOffset > max(a.Log.End(), inherited.Load()) {
			changes = append(changes, inherit(a, inherited, a.PurgeOffset))
		}
	}
	saveInherited(d.inheritedPurges, changes)
}
