package storage

// A replica that copies a compacted log cannot tell from its records how far the leader has compacted. A failback needs
// that offset, because compaction may have removed a record in favor of one that the failback discards. The replica
// cannot adopt it as its clean point: records that it copied before the leader's pass are still dirty here.

// inheritedReachName is the file of the offsets up to which leaders had compacted the logs.
const inheritedReachName = "compaction-reach-checkpoint"

func newInheritedReach(d *Directory) *offsetFile {
	return newOffsetFile(d, inheritedReachName, func(l *Log) int64 {
		if offset := l.cleaning.inheritedReach.Load(); offset > 0 {
			return offset
		}
		return -1
	})
}

// CompactedTo returns the offset up to which compaction has worked on the log, here or in a leader that it has
// followed, or 0.
func (l *Log) CompactedTo() int64 {
	return max(l.CleanPoint(), l.CompactionReach(), l.cleaning.inheritedReach.Load())
}

// InheritsReach reports whether a leader's CompactedTo exceeds what the log has stored.
func (l *Log) InheritsReach(compactedTo int64) bool {
	return compactedTo > max(l.CleanPoint(), l.cleaning.inheritedReach.Load())
}

// inheritReach durably stores how far the leaders have compacted. One write serves all logs. If it fails, it sets Err
// of the appends that needed it.
func (d *Directory) inheritReach(appends []Replicated) {
	var changes []inheritance
	for i := range appends {
		if a := &appends[i]; a.Err == nil && a.Log.InheritsReach(a.CompactedTo) {
			changes = append(changes, inherit(a, &a.Log.cleaning.inheritedReach, a.CompactedTo))
		}
	}
	saveInherited(d.inheritedReach, changes)
}

// lowerInheritedReach caps the offsets at the new log ends. One that stays too high in the file can only cause a needless copy.
func (d *Directory) lowerInheritedReach(cuts []*truncation) {
	lowered := false
	for _, cut := range cuts {
		if reach := &cut.log.cleaning.inheritedReach; cut.err == nil && reach.Load() > cut.offset {
			reach.Store(cut.offset)
			lowered = true
		}
	}
	if lowered {
		_ = d.inheritedReach.save()
	}
}
