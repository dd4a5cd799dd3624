package storage

import (
	"math"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// deferredDirtyRatio is the dirty ratio of a log that has doubled since its last compaction.
const deferredDirtyRatio = 0.5

// cleaningPlan is the part of a log that a pass of the cleaner may work on.
type cleaningPlan struct {
	log         *Log
	options     LogOptions
	now         int64
	truncations uint64

	segments []*logSegment // to be rewritten: from the log's first segment to the end of the dirty part
	bases    []int64       // base offsets of those segments, followed by the end of the dirty part
	from, to int64         // the dirty part
	clean    int64         // bytes of the segments that lie entirely below the dirty part
	dirty    int64         // bytes of the dirty segments
	late     bool          // the first dirty segment started more than max.compaction.lag.ms ago
}

// ratio returns the dirty share of the plan's bytes.
func (p *cleaningPlan) ratio() float64 { return float64(p.dirty) / float64(max(1, p.clean+p.dirty)) }

// due reports whether the log is to be cleaned now.
func (p *cleaningPlan) due() bool {
	until := p.log.cleaning.deferredUntil.Load()
	if until != nil && !chans.Closed(*until) && p.ratio() <= deferredDirtyRatio && p.log.dir.lack.Load() == nil {
		return false
	}
	return p.late || p.ratio() > p.options.MinCleanableDirtyRatio
}

// DeferCompaction lets a move catch up with the log, because each pass of the cleaner replaces files that the move has already
// copied. It applies until a channel is closed. A move may be slow, so the log is still compacted if it has doubled, or if
// its disk is nearly full.
func (l *Log) DeferCompaction(until <-chan struct{}) { l.cleaning.deferredUntil.Store(&until) }

// raiseReach records the plan in Log.CompactionReach. It reports false instead if the log has been truncated since
// the plan was made, because the truncation may have lowered that offset.
func (p *cleaningPlan) raiseReach() bool {
	l := p.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tail.truncations.Load() != p.truncations {
		return false
	}
	l.cleaning.reach.Store(max(l.cleaning.reach.Load(), p.to))
	return true
}

// planCleaning returns the part of the log that may be cleaned. It returns nil if nothing in that part is
// dirty, or if the log is failed, closed or Uncleanable. The part ends before the first segment that is
// active, holds the recovery point, extends past the last stable offset, or is protected (see takeDirty).
func (l *Log) planCleaning(now int64) *cleaningPlan {
	if l.Err() != nil || l.Uncleanable() {
		return nil
	}
	if p := l.cleanable(now); p.to > p.from {
		return p
	}
	return nil
}

// cleanable returns the part of the log that may be cleaned. Unlike planCleaning, it does not check the log's
// health, and returns a plan even if nothing is dirty.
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

// sealForCleaning rolls the active segment if it is old (see rollIfOld), or if it has reached
// CompactActiveFrom bytes and would make the log due for cleaning. The second reason does not apply while a
// dirty sealed segment is not cleanable yet, for example during an open transaction. The log would otherwise
// split into many small segments. A failed, closed or Uncleanable log is not rolled.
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

// takeDirty adds a segment's size to the dirty part. It reports false instead if min.compaction.lag.ms or
// HoldImported protects the segment. The first dirty segment determines whether the plan is late.
func (p *cleaningPlan) takeDirty(s *logSegment, first bool) bool {
	o := &p.options
	if o.HoldImported && s.base < s.log.KafkaEnd() && p.now < s.log.dir.imports.heldUntil {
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

// begun returns the timestamp of the segment's first batch, or the time of the last write if that batch has
// none. It returns now if the batch cannot be read.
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
