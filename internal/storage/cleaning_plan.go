package storage

import (
	"math"
)

// cleaningPlan is the part of a log that a pass of the cleaner may work on.
type cleaningPlan struct {
	log         *Log
	options     LogOptions
	now         int64
	truncations uint64

	segments []*logSegment // to be rewritten: the first ones of the log, as far as the dirty part reaches
	bases    []int64       // of each, and of the one that follows
	from, to int64         // the dirty part
	clean    int64         // bytes below it
	dirty    int64         // bytes in it
	late     bool          // it holds records older than max.compaction.lag.ms
}

// ratio is the dirty share of the bytes that a pass would read.
func (p *cleaningPlan) ratio() float64 { return float64(p.dirty) / float64(max(1, p.clean+p.dirty)) }

// due reports whether the log is to be cleaned now.
func (p *cleaningPlan) due() bool { return p.late || p.ratio() > p.options.MinCleanableDirtyRatio }

// planCleaning returns what of the log may be cleaned, nil if nothing is dirty. It leaves out the active segment, what lies
// above the recovery point or the last stable offset, and segments with a record younger than
// min.compaction.lag.ms.
func (l *Log) planCleaning(now int64) *cleaningPlan {
	if l.Err() != nil || l.Uncleanable() {
		return nil
	}
	if p := l.cleanable(now); p.to > p.from {
		return p
	}
	return nil
}

// cleanable is planCleaning without the condition that the log is dirty.
func (l *Log) cleanable(now int64) *cleaningPlan {
	p := &cleaningPlan{log: l, options: l.Options(), now: now}
	l.mu.Lock()
	p.truncations = l.tail.truncations.Load()
	segments := *l.segments.Load()
	recovery, bound := l.mu.checkpoint.recovery, l.LastStable(l.RetentionBound())
	start := l.offsets.start.Load()
	l.mu.Unlock()
	p.from = max(l.cleaning.point.Load(), start)
	p.to = p.from
	for i, s := range segments[:len(segments)-1] {
		next := segments[i+1].base
		if s.base >= recovery.base || next > bound {
			break
		}
		if next > p.from {
			if !p.takeDirty(s, i == 0 || s.base <= p.from) {
				break
			}
			p.to = next
		} else {
			size, _ := s.extent()
			p.clean += size
		}
		p.segments = append(p.segments, s)
		p.bases = append(p.bases, s.base)
	}
	p.bases = append(p.bases, p.to)
	return p
}

// sealForCleaning ends the active segment if the cleaner then can clean records that are due: because they are old, or because
// with CompactActiveFrom they make the log dirty enough. It does not while a sealed segment has to wait, for the end of a
// transaction perhaps: else the log would fall into many small segments meanwhile.
func (l *Log) sealForCleaning(now int64) (sealed bool) {
	if l.Err() != nil || l.Uncleanable() {
		return false
	}
	o := l.Options()
	if l.rollIfOld(&o, now) {
		return true
	}
	active := l.active()
	size, _ := active.extent()
	if o.CompactActiveFrom <= 0 || size < o.CompactActiveFrom {
		return false
	}
	p := l.cleanable(now)
	p.dirty += size
	return p.to >= active.base && p.due() && l.seal(active, now, func() bool { return true })
}

// takeDirty adds a segment of the dirty part, unless it is too young. The age of the dirty part is that of its first segment.
func (p *cleaningPlan) takeDirty(s *logSegment, first bool) bool {
	o := &p.options
	if o.HoldImported && s.imported() && p.now < s.log.dir.imports.heldUntil {
		return false
	}
	if o.MinCompactionLagMillis > 0 && s.newest(p.now, p.now-o.MinCompactionLagMillis) > p.now-o.MinCompactionLagMillis {
		return false
	}
	size, _ := s.extent()
	p.dirty += size
	if first && o.MaxCompactionLagMillis < math.MaxInt64 {
		p.late = s.begun(p.now) < p.now-o.MaxCompactionLagMillis
	}
	return true
}

// begun returns the time of the first batch of the segment, and if it has none that of the last write.
func (s *logSegment) begun(now int64) int64 {
	h, err := s.acquire()
	if err != nil {
		return now
	}
	defer h.release()
	b, err := firstBatch(h, s)
	switch {
	case err != nil:
		return now
	case timeOf(b.Header) > 0:
		return timeOf(b.Header)
	}
	return min(now, s.written())
}
