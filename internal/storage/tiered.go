package storage

import (
	"cmp"
	"math"
	"slices"
)

// A tiered log has its history in an object store, of which this package knows only the offset range. The log
// start may then lie below the local start. Log.Read serves only offsets from the local start on, but the
// leader epochs reach down to the log start.

// notTiered is the tiered start of a log without remote records.
const notTiered = math.MaxInt64

// SetTiered records the offsets that the object store holds. It does no I/O.
func (l *Log) SetTiered(start, end int64) {
	if start >= end {
		start, end = notTiered, 0
	}
	l.offsets.tieredStart.Store(start)
	l.offsets.tieredEnd.Store(end)
}

// TieredEnd returns the offset after the last remote record, or 0 if there is none.
func (l *Log) TieredEnd() int64 { return l.offsets.tieredEnd.Load() }

// evictable returns the offset below which the local records are committed and were uploaded. It
// stops at the segment of the recovery point: from there on, recovery derives the leader epochs and the producer
// state from the records, and both must outlive the local copy.
func (l *Log) evictable() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(l.TieredEnd(), l.offsets.watermark.Load(), l.mu.checkpoint.recovery.base)
}

// SealedSegment describes a local segment that accepts no more appends.
type SealedSegment struct {
	Base, End int64
	Bytes     int64
	Newest    int64 // the time of its newest record as retention sees it, in Unix milliseconds
}

// SealedSegments returns the sealed segments, oldest first. It may read from the disk.
func (l *Log) SealedSegments() []SealedSegment {
	segments, now, old := *l.segments.Load(), l.dir.clock.NowMillis(), int64(0)
	if keep := retained(l.Options().RetentionMillis); keep >= 0 {
		old = now - keep
	}
	list := make([]SealedSegment, len(segments)-1)
	for i, s := range segments[:len(list)] {
		size, _ := s.extent()
		list[i] = SealedSegment{Base: s.base, End: segments[i+1].base, Bytes: size, Newest: s.newest(now, old)}
	}
	return list
}

// BytesFrom returns the size of the local batches that have records at or above an offset. It may read from the
// disk. If it cannot locate the offset, it omits that segment, so that retention errs toward keeping records.
func (l *Log) BytesFrom(offset int64) (bytes int64) {
	for _, s := range *l.segments.Load() {
		bytes += s.bytesFrom(offset)
	}
	return bytes
}

func (s *logSegment) bytesFrom(offset int64) int64 {
	s.mu.Lock()
	size, end, view := s.size, s.end, s.index.view()
	s.mu.Unlock()
	switch {
	case offset <= s.base || size == 0:
		return size
	case offset >= end:
		return 0
	}
	h, err := s.acquire()
	if err != nil {
		return 0
	}
	defer h.release()
	pos, _, err := s.boundary(h, view, size, offset)
	if err != nil {
		return 0
	}
	return size - pos
}

// SegmentStart returns the first local offset of the segment that holds an offset.
func (l *Log) SegmentStart(offset int64) int64 {
	segments := *l.segments.Load()
	return max(segments[findSegment(segments, offset)].base, l.LocalStart())
}

// evictCorrupt requests an eviction past a corrupt range, if the range is committed and uploaded (see
// evictable).
func (l *Log) evictCorrupt(c *Corruption) {
	_, end := c.segment.extent()
	l.evictPast(c.To, end)
}

// EvictIncomplete requests an eviction through the segment with the last record below an offset, because the object
// store has records there that the log lacks.
func (l *Log) EvictIncomplete(below int64) {
	segments := *l.segments.Load()
	_, end := segments[findSegment(segments, below-1)].extent()
	l.evictPast(below, end)
}

// evictPast requests an eviction up to the end of a segment, if it can reach at least a given offset.
func (l *Log) evictPast(offset, segmentEnd int64) {
	if to := min(segmentEnd, l.evictable()); to >= offset {
		l.requestUrgentEviction(eviction{to, deletedByStart})
	}
}

// ClockReliable reports whether retention may trust the wall clock. It reports false for one retention interval
// after the clock has jumped.
func (d *Directory) ClockReliable() bool { return d.clockWatch.reliable() }

// SetCache registers a function that deletes the cached remote records on this disk. Call SetCache before Run.
func (d *Directory) SetCache(drop func()) { d.dropCache = drop }

// Reclaim starts to delete local copies of remote records, with the aim of having free bytes available on the
// disk. The directory drops the cache (see SetCache), and if that is not enough, requests the eviction of
// uploaded segments, regardless of local retention. Reclaim does not block, and does nothing if an earlier
// request is still queued.
func (d *Directory) Reclaim(free int64) {
	select {
	case d.reclaims <- free:
	default:
	}
}

func (d *Directory) reclaim(want int64) {
	if d.dropCache != nil {
		d.dropCache()
	}
	_, free, err := d.fs.Usage(d.path)
	if err != nil {
		return
	}
	d.evictUploaded(want - int64(free))
}

// evictUploaded requests the eviction of uploaded segments whose sizes add up to bytes. It returns bytes minus
// the size of the selected segments, which is positive if there are too few.
func (d *Directory) evictUploaded(bytes int64) (lacking int64) {
	starts, lacking := d.oldestUploaded(bytes)
	for l, start := range starts {
		l.requestUrgentEviction(eviction{start, deletedForSpace})
	}
	return lacking
}

// UploadedBytes returns the size of the local segments that the directory can delete for space, because they are uploaded.
func (d *Directory) UploadedBytes() int64 {
	_, lacking := d.oldestUploaded(math.MaxInt64)
	return math.MaxInt64 - lacking
}

// oldestUploaded selects uploaded segments until their sizes add up to bytes or none is left: first the
// segments of mirrored logs, and then the oldest. It skips logs that are failed or closed, or whose eviction is
// blocked. For each affected log, it returns the local start that would delete the selected segments.
func (d *Directory) oldestUploaded(bytes int64) (starts map[*Log]int64, lacking int64) {
	type uploaded struct {
		log                 *Log
		end, bytes, written int64
	}
	var all []uploaded
	for _, l := range d.Logs() {
		if l.evictionBlocked() {
			continue
		}
		segments, bound, written := *l.segments.Load(), l.evictable(), int64(0)
		for i := 1; i < len(segments) && segments[i].base <= bound && l.Err() == nil; i++ {
			size, _ := segments[i-1].extent()
			if !l.options.Load().Copied {
				written = max(written, segments[i-1].written()) // keeps the segments of a log in order
			}
			all = append(all, uploaded{l, segments[i].base, size, written})
		}
	}
	slices.SortStableFunc(all, func(a, b uploaded) int { return cmp.Compare(a.written, b.written) })
	starts = map[*Log]int64{}
	for _, s := range all {
		if bytes <= 0 {
			break
		}
		starts[s.log], bytes = s.end, bytes-s.bytes
	}
	return starts, bytes
}
