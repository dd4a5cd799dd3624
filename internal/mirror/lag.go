package mirror

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// idleMillis covers the wait of a fetch at an idle source, during which a complete copy hears nothing.
const idleMillis = 2000

// Lag returns the records that a partition is known to lack, and the age of the newest state of the source that it has
// completely. The age grows while the source is unreachable. Each is -1 if it is unknown.
func Lag(s *mirrorv1.PartitionStatus, nowMillis int64) (records, millis int64) {
	records, millis = -1, -1
	if s.GetSourceEnd() >= 0 {
		records = max(s.GetSourceEnd()-s.GetHighWatermark(), 0)
	}
	if s.GetSyncedMs() > 0 {
		millis = max(nowMillis-s.GetSyncedMs(), 0)
	}
	if records == 0 && millis > 0 && millis <= idleMillis && s.GetError() == "" {
		millis = 0
	}
	return records, millis
}

// Progress tracks how far a copy is behind its source.
type Progress struct {
	// SourceEnd is -1 until the source has answered.
	SourceEnd   int64
	SourceEpoch int32
	// Synced is the newest observation that the committed records have reached.
	Synced Observation
	// Began is when and where the log was last empty.
	Began Observation
	// Unaudited is the offset below which a first copy may have missed a tombstone, or 0. See Audit.
	Unaudited int64
	// The copy has passed a gap at gapStart. The records that replace the compacted ones are below gapFilled.
	gapStart, gapFilled int64
	// lostEnd is an offset that the copy had reached before it lost records, or 0.
	lostEnd int64

	// Under steady load the copy never reaches the latest observation, so it also keeps the oldest unreached one.
	oldest, latest Observation
}

// Observation is the end of a log at a time.
type Observation struct{ Offset, Millis int64 }

// ProgressOf restores the progress of an earlier leader. m may be nil.
func ProgressOf(m *clusterv1.MirrorProgress, createdMillis int64) Progress {
	if m == nil {
		return Progress{SourceEnd: -1, SourceEpoch: -1, Began: Observation{Millis: createdMillis}}
	}
	return Progress{
		SourceEnd: m.GetSourceEnd(), SourceEpoch: m.GetSourceEpoch(),
		Synced: Observation{m.GetSyncedOffset(), m.GetSyncedMs()}, Began: Observation{m.GetBeganOffset(), m.GetBeganMs()},
	}
}

// Message returns nil until the source has answered.
func (p *Progress) Message() *clusterv1.MirrorProgress {
	if p.SourceEnd < 0 {
		return nil
	}
	synced := p.Proven()
	return &clusterv1.MirrorProgress{
		SourceEnd: p.SourceEnd, SourceEpoch: p.SourceEpoch, SyncedOffset: synced.Offset, SyncedMs: synced.Millis,
		BeganOffset: p.Began.Offset, BeganMs: p.Began.Millis,
	}
}

// Proven returns Synced, or the zero value during the first copy. That copy includes its audit, so that a later
// leader repeats an unfinished one.
func (p *Progress) Proven() Observation {
	if p.Unaudited > 0 {
		return Observation{}
	}
	return p.Synced
}

// FirstCopy reports whether the partition has never caught up with the source, or awaits an audit.
func (p *Progress) FirstCopy() bool { return p.Proven().Millis == 0 }

// Filling reports whether the copy may still be reading records from before it began, whose tombstones can have any age.
func (p *Progress) Filling() bool { return p.Proven().Millis <= p.Began.Millis }

// Restart records that a first copy has been emptied. It forgets the observations, which the log would otherwise
// reach without any of their records.
func (p *Progress) Restart() {
	*p = Progress{SourceEnd: p.SourceEnd, SourceEpoch: p.SourceEpoch, Began: p.Began}
}

// Open compares the progress with the end of a new leader's log. After an unclean election, that log may lack records
// that an earlier leader had, and their age is unknown.
func (p *Progress) Open(end int64) {
	if end < p.Synced.Offset {
		p.lostEnd = max(p.lostEnd, p.Synced.Offset)
		p.Synced = Observation{Offset: min(p.Began.Offset, end), Millis: min(max(p.Began.Millis, 1), p.Synced.Millis)}
	}
}

// Refilling reports whether a compacted log with this end still lacks records that it has lost. They can have any age.
func (p *Progress) Refilling(end int64) bool { return p.Unaudited > 0 && end < p.lostEnd }

// MayMove reports whether an empty log with this end may continue at the source's log start. It may if the copy began
// there, or if it has lost its records and so has nothing to keep.
func (p *Progress) MayMove(end, sourceStart int64) bool {
	return sourceStart <= p.Began.Offset || end < p.lostEnd
}

// SourceLeaped reports whether the source may have replaced its log since the last observation. A failback, an undo and a
// resync raise its leader epoch that far. They empty a compacted log, and the new one can continue this copy although it
// lacks tombstones of any age, or the copy's last records.
func (p *Progress) SourceLeaped(sourceEpoch int32) bool {
	return p.SourceEpoch >= 0 && sourceEpoch-p.SourceEpoch >= metadata.MirrorHeadroom
}

// Observe records the source's high watermark, with the time at which it was requested.
func (p *Progress) Observe(o Observation, sourceEpoch int32) {
	p.SourceEnd, p.SourceEpoch, p.latest = o.Offset, sourceEpoch, o
	p.gapFilled = min(p.gapFilled, o.Offset)
	if p.oldest.Millis <= p.Synced.Millis {
		p.oldest = o
	}
}

// FirstEnd returns the source's end that a Filling copy has reached, or else the oldest one that this leader has observed.
func (p *Progress) FirstEnd() Observation {
	if p.Synced.Offset > p.Began.Offset && p.Synced.Millis > 0 {
		return p.Synced
	}
	return p.oldest
}

// Commit records the local high watermark.
func (p *Progress) Commit(highWatermark int64) {
	for _, o := range [...]Observation{p.oldest, p.latest} {
		if o.Offset <= highWatermark && o.Millis > p.Synced.Millis {
			p.Synced = o
		}
	}
}

// PassGap records that the copy may lack records from an offset on, which the source has compacted. Later records with
// the same keys replace them, but the copy has those only when it has reached the source's current end.
func (p *Progress) PassGap(offset, highWatermark int64) {
	if highWatermark < p.gapFilled {
		offset = min(offset, p.gapStart)
	}
	p.gapStart, p.gapFilled = offset, p.SourceEnd
}

// Whole returns the offset below which a log with this high watermark has each record, or the one that replaces it.
func (p *Progress) Whole(highWatermark int64) int64 {
	if highWatermark < p.gapFilled {
		return min(p.gapStart, highWatermark)
	}
	return highWatermark
}

// CompleteMillis returns a time before which the source wrote no tombstone or marker that a log with this end needs.
func (p *Progress) CompleteMillis(end int64) int64 {
	if end < p.Synced.Offset { // an unclean election
		return p.Began.Millis
	}
	return max(p.Synced.Millis, p.Began.Millis)
}
