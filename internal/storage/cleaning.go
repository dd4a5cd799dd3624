package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/compaction"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// errLogChanged means that a compaction pass or a repair is outdated: the log was truncated, has failed or was
// closed, or a segment was removed or replaced.
var errLogChanged = errors.New("storage: the log changed during compaction")

// cleaning is one pass over a log: it reads the segments and writes the records that compaction.Pass retains.
type cleaning struct {
	*cleaner
	ctx    context.Context //nolint:containedctx // a cleaning lasts for only one pass
	log    *Log
	plan   *cleaningPlan
	pass   *compaction.Pass
	in     []byte // the read buffer
	unread int64  // bytes of the current segment that follow the batch being processed
	out    []byte // output that is not yet written to the new segment

	read, wrote, removed int64
}

// purgeBelow returns the offset from which the pass keeps all tombstones and markers.
func (r *cleaning) purgeBelow() int64 {
	if r.plan.now < r.plan.options.PurgeAfter {
		return 0
	}
	if r.plan.options.Copied {
		return min(r.log.purgeLimit(), r.log.settledEnd(r.plan.now, r.plan.options.DeleteRetentionMillis))
	}
	return r.log.purgeLimit()
}

// prepare reads the dirty part twice: first the headers, to size the offset map and find the aborted
// transactions, and then the records.
func (r *cleaning) prepare() error {
	window, err := r.producersAtEnd()
	if err != nil {
		return r.failed(err)
	}
	// A follower learns where leader epochs start only from the batches. If compaction removed the first batch
	// of a leader epoch, a replica that has a deposed leader's records at those offsets would not truncate
	// them. The pass therefore keeps that batch, even if empty, for each leader epoch after the one at the
	// local start.
	epoch := r.log.EpochAt(r.log.LocalStart())
	r.pass = compaction.New(compaction.Options{
		From: r.plan.from, To: r.plan.to, Now: r.plan.now, DeleteRetention: r.plan.options.DeleteRetentionMillis,
		PurgeBelow: r.purgeBelow(), MapBytes: r.opts.DedupeBytes, LoadFactor: r.opts.LoadFactor, Deltas: r.plan.options.Deltas,
		Needed: func(b record.Batch) bool {
			first := b.LeaderEpoch() > epoch
			epoch = max(epoch, b.LeaderEpoch())
			return first || b.HasProducerID() && window.Needs(b)
		},
	})
	if err := r.scanHeaders(); err != nil {
		return err
	}
	for i, s := range r.plan.segments {
		if r.plan.bases[i+1] <= r.plan.from {
			continue
		}
		err := r.eachBatch(s, func(b record.Batch, _ bool) error {
			full, err := r.pass.Learn(b)
			if full {
				return errMapFull
			}
			return err
		})
		if errors.Is(err, errMapFull) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// errMapFull stops reading the dirty part.
var errMapFull = errors.New("storage: the offset map is full")

// producersAtEnd returns the producer state at the end of the dirty part. The batches that this state needs for
// duplicate detection must stay, because a truncation of the later records would make them the producers' last
// batches again. Producers that the log has forgotten are left out.
func (r *cleaning) producersAtEnd() (*producers.State, error) {
	l := r.log
	l.mu.Lock()
	none := l.mu.producers.Len() == 0
	l.mu.Unlock()
	if none {
		return producers.New(), nil
	}
	l.maint.Lock()
	defer l.maint.Unlock()
	if r.changed() {
		return nil, errLogChanged
	}
	state, err := l.producersAt(r.plan.to)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	state.Intersect(l.mu.producers)
	return state, nil
}

// scanHeaders gives the pass the batch headers of the dirty part. It continues into later segments until every
// transaction that is open in the dirty part has ended, or the log ends.
func (r *cleaning) scanHeaders() error {
	for _, s := range *r.log.segments.Load() {
		if s.base >= r.plan.to && !r.pass.Open() {
			break
		}
		if err := s.walk(r.plan.from, math.MaxInt64, func(b *segment.Batch, w *segment.Scanner) error { return r.scanHeader(s, b, w) }); err != nil {
			return r.failed(err)
		}
	}
	return nil
}

func (r *cleaning) scanHeader(s *logSegment, b *segment.Batch, w *segment.Scanner) error {
	// A marker with corrupt attributes still has a producer id without a sequence.
	if h := b.Header; !h.IsControl() && (!h.HasProducerID() || h.BaseSequence() >= 0) {
		r.pass.Scan(h)
		return nil
	}
	whole, err := s.verifiedBatch(b, w)
	if err != nil {
		return err
	}
	if !whole.IsControl() || !whole.IsTransactional() {
		r.pass.Scan(whole)
		return nil
	}
	m, decided, err := whole.Marker()
	if err != nil {
		return err
	}
	r.pass.EndTransaction(whole, decided && !m.Commit)
	return nil
}

// failed returns errLogChanged if the log has changed, which is then the likely cause of err. Otherwise it
// returns err.
func (r *cleaning) failed(err error) error {
	if r.changed() {
		return errLogChanged
	}
	return err
}

// changed reports whether the log has been truncated, has failed or has been closed since the plan was made.
func (r *cleaning) changed() bool {
	return r.log.Err() != nil || r.log.tail.truncations.Load() != r.plan.truncations
}

// eachBatch calls visit with each verified batch of a segment, and flags the last one.
func (r *cleaning) eachBatch(s *logSegment, visit func(b record.Batch, last bool) error) error {
	v, done, err := s.verifier()
	if err != nil {
		return r.unreadable(s, err)
	}
	defer done()
	v.UseBuffer(r.in)
	size, end := s.extent()
	for {
		at, err := v.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		var b record.Batch
		if err == nil {
			b, err = v.Whole(&at)
		}
		if err != nil {
			return r.unreadable(s, err)
		}
		if r.changed() {
			return errLogChanged
		}
		if err := r.pacer.Pay(r.ctx, len(b), r.opts.BytesPerSecond); err != nil {
			return err
		}
		r.unread = size - v.Pos()
		if err := visit(b, v.Offset() == end); err != nil {
			return err
		}
	}
}

// unreadable returns the error of a pass that cannot read a segment. If err names a corrupt range, it also
// reports that range for repair.
func (r *cleaning) unreadable(s *logSegment, err error) error {
	if bad, ok := errors.AsType[*segment.RangeError](err); ok {
		err = s.noteCorruption(bad, r.plan.truncations).err()
	}
	return r.failed(err)
}

// rewrite rewrites the segments up to the end of the pass, oldest first, and replaces them group by group. That
// order keeps a tombstone until all older records of its key are gone.
func (r *cleaning) rewrite() error {
	p := r.plan
	for i := 0; i < len(p.segments) && p.bases[i] < r.pass.End(); {
		s, n, err := r.writeGroup(i)
		if err == nil {
			// Raise the purge offset before the replacement removes the purged records.
			purged := &r.log.cleaning.purged
			purged.Store(max(purged.Load(), r.pass.Purged()))
			err = r.replace(p.segments[i:i+n], s)
		}
		if err != nil {
			return err
		}
		i += n
	}
	return nil
}

// fits reports whether segment i may join the group that starts with segment first. The merged segment and its
// indexes must stay within their size limits. s holds the group's output so far, except for its last batch,
// whose size is last.
func (r *cleaning) fits(s *logSegment, last int64, first, i int) bool {
	p := r.plan
	if i == len(p.segments) || p.bases[i] >= r.pass.End() || p.bases[i+1]-p.bases[first] > math.MaxInt32 || r.outlives(first, i) {
		return false
	}
	next := p.segments[i]
	next.mu.Lock()
	defer next.mu.Unlock()
	offsets := len(s.index.offsets) + next.index.nOffset + len(next.index.offsets)
	times := len(s.index.times) + next.index.nTime + len(next.index.times)
	limit := int(p.options.SegmentIndexBytes)
	return s.size+next.size <= r.dir.segmentBytes(&p.options) && s.size+grown(last+next.size) <= math.MaxInt32 &&
		offsets*segment.OffsetEntrySize <= limit && times*segment.TimeEntrySize <= limit
}

// grown returns the size to which batches of the given size may grow when a delete horizon lengthens the
// timestamp deltas of their records. Callers use it to keep the positions in a segment within the index's
// int32.
func grown(size int64) int64 { return size / 2 * 3 }

// outlives reports whether segment i is so much newer than segment first that they must not be merged.
// Retention deletes a segment when its newest record expires, so records that are always merged with newer ones
// would never expire.
func (r *cleaning) outlives(first, i int) bool {
	p := r.plan
	keep := retained(p.options.RetentionMillis)
	if keep < 0 {
		return false
	}
	return p.segments[i].newest(p.now, math.MaxInt64)-p.segments[first].begun(p.now) > max(p.options.SegmentMillis, keep/4)
}

// writeGroup compacts segment i, and the following segments that fit, into one new, synced file. It returns how
// many segments it has merged.
func (r *cleaning) writeGroup(i int) (s *logSegment, n int, err error) {
	l, p := r.log, r.plan
	s = newSegment(l, p.bases[i])
	name := s.path(logSuffix) + cleanedSuffix
	f, err := l.dir.fs.Create(name)
	if err != nil {
		return nil, 0, r.failed(fmt.Errorf("storage: compact %s: %w", l.id, err))
	}
	h := newHandle(f, 1)
	r.out = r.out[:0]
	at := int64(0)
	for more := true; more && err == nil; n++ {
		more = false
		err = r.eachBatch(p.segments[i+n], func(b record.Batch, last bool) error {
			r.read += int64(len(b))
			more = last && r.fits(s, int64(len(b)), i, i+n+1)
			if err := r.take(s, p.segments[i+n], b, last && !more); err != nil {
				return err
			}
			if len(r.out) >= r.opts.BufferBytes/2 {
				return r.flush(f, &at)
			}
			return nil
		})
	}
	if err == nil {
		err = r.flush(f, &at)
	}
	if err == nil {
		err = f.Datasync()
	}
	// Copy the modification time of the group's last segment, because retention uses it to date records
	// without a timestamp. If that fails, such records are merely retained longer.
	_ = l.dir.fs.SetModTime(name, time.UnixMilli(p.segments[i+n-1].written()))
	if err != nil {
		h.release()
		_ = l.dir.fs.Remove(name)
		return nil, 0, r.failed(fmt.Errorf("storage: compact %s: %w", l.id, err))
	}
	s.index.addTime()
	s.end, s.synced, s.open = p.bases[i+n], s.size, h
	return s, n, nil
}

// flush writes r.out to f at position *at, subject to the I/O rate limit, and advances *at.
func (r *cleaning) flush(f io.WriterAt, at *int64) error {
	if len(r.out) == 0 {
		return nil
	}
	if err := r.pacer.Pay(r.ctx, len(r.out), r.opts.BytesPerSecond); err != nil {
		return err
	}
	if _, err := f.WriteAt(r.out, *at); err != nil {
		return err
	}
	*at += int64(len(r.out))
	r.wrote += int64(len(r.out))
	r.dir.metrics.cleanerWrote.Add(float64(len(r.out)))
	r.out = r.out[:0]
	return nil
}

// take adds the surviving records of a batch from segment old to the new segment s. The last batch of a group
// stays even if it is empty. It shows recovery where the file ends, and thus which segments the file replaces.
func (r *cleaning) take(s, old *logSegment, b record.Batch, last bool) error {
	before := len(r.out)
	var left record.Left
	var err error
	r.pass.PostponeHorizons(s.size+grown(int64(len(b)))+r.unread > math.MaxInt32)
	if r.out, left, err = r.pass.Append(r.out, b, last); err != nil {
		return err
	}
	r.removed += int64(b.Count() - left.Records)
	r.dir.metrics.cleanerRead.Add(float64(len(b)))
	r.dir.metrics.cleanerRemoved.Add(float64(b.Count() - left.Records))
	if len(r.out) == before {
		return nil
	}
	n := record.Batch(r.out[before:])
	if s.size+int64(len(n)) > math.MaxInt32 && s.size > 0 {
		return fmt.Errorf("storage: compact %s: the segment at offset %d would exceed the largest position that its index can store", r.log.id, s.base)
	}
	s.addBatch(n, int64(len(n)), int64(r.plan.options.IndexIntervalBytes))
	if n.IsControl() && n.Count() > 0 {
		return keepAborted(s, old, n.BaseOffset())
	}
	return nil
}

// keepAborted copies the transaction index entry of a retained marker from old to s. Only abort markers have
// an entry. If the index of old is invalid, keepAborted marks the index of s for a rebuild instead. It must
// not be called for a purged marker: consumers would never see the end of the transaction, and would drop the
// producer's later records.
func keepAborted(s, old *logSegment, marker int64) error {
	x := old.aborted.Load()
	if x == nil {
		return nil
	}
	e, ok, err := x.Find(marker)
	switch {
	case errors.Is(err, txnindex.ErrInvalid):
		s.abortedIndex().Invalidate()
		s.log.checkpointing.brokenIndex.Store(true)
	case err != nil:
		return err
	case ok:
		s.abortedIndex().Add(e)
	}
	return nil
}
