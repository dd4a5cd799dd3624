package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// errRepairLater means that the segment cannot be replaced until the recovery point has passed it.
var errRepairLater = errors.New("waiting for the next checkpoint")

// NeedsRepair reports whether Repair has work to do.
func (l *Log) NeedsRepair() bool {
	return l.awaitsRestore() || l.Err() == nil && len(l.Corruptions()) > 0
}

// Repair replaces the known corrupt ranges with copies from other replicas, while appends and reads continue.
// If some ranges cannot be repaired, the error describes one of them; see the errors of package patch. Calls
// for one log must not overlap.
//
// For a log that is offline because recovery found it corrupt, Repair works on the files; see Restored.
func (l *Log) Repair(ctx context.Context, sources []patch.Source) error {
	if l.awaitsRestore() {
		return l.restore(ctx, sources)
	}
	var failed error
	for from := int64(0); ctx.Err() == nil; {
		list := l.Corruptions() // read the list again, because a repair can change the positions of later ranges
		i := slices.IndexFunc(list, func(c Corruption) bool { return c.From >= from })
		if i < 0 {
			break
		}
		from = list[i].From + 1
		err := l.repairRange(ctx, &list[i], sources)
		if err == nil {
			continue
		}
		l.evictCorrupt(&list[i])
		if failed == nil || errors.Is(failed, patch.ErrNoCopy) {
			failed = fmt.Errorf("%s: %w", list[i].Offsets(), err)
		}
	}
	if l.recheck() {
		l.cleaning.failed.Store(false)
	}
	return errors.Join(failed, ctx.Err())
}

// rangeRepair is the repair of one range.
type rangeRepair struct {
	*Corruption
	log         *Log
	truncations uint64
	committed   bool          // the patch may use only committed records; see patch.Target.Committed
	mayBeIntact bool          // only the order of the epochs contradicts the range, so a neighbor may be corrupt instead
	prefix      []*logSegment // set by widen: the leading segments to replace; Corruption.segment is the last

	patch patch.Patch
	file  vfs.File // holds the patch
}

func (l *Log) repairRange(ctx context.Context, c *Corruption, sources []patch.Source) error {
	r := &rangeRepair{Corruption: c, log: l, truncations: l.tail.truncations.Load()}
	if same, err := l.reverify(c); !same {
		return err
	}
	if size, _ := c.segment.extent(); c.Pos == size && size > 0 {
		if err := r.split(ctx); err != nil {
			return err
		}
	}
	err := r.run(ctx, sources, r.install)
	if !errors.Is(err, patch.ErrCompaction) {
		return err
	}
	if err := r.widen(ctx); err != nil {
		return err
	}
	return r.run(ctx, sources, r.install)
}

func (r *rangeRepair) install(ctx context.Context) error {
	if l := r.log; r.patch.Sparse && !l.cleaning.holes.Load() {
		if err := l.dir.cleaner.expectHoles(l); err != nil {
			return err
		}
	}
	// Overwrite in place only if the bytes are corrupt. An I/O error indicates a bad sector, which needs a
	// new file.
	if r.prefix == nil && r.patch.Fits(r.EndPos-r.Pos) && segment.IsCorrupt(r.Err) {
		return r.overwrite()
	}
	return r.rewrite(ctx)
}

// widen extends the range to whole segments, from the first segment through the one that reaches both the end
// of the range and the purge offset. One patch from patch.BuildPrefix then replaces all those segments.
func (r *rangeRepair) widen(ctx context.Context) error {
	all := *r.log.segments.Load()
	r.prefix = all[:1+findSegment(all, max(r.To, r.log.PurgeOffset())-1)]
	r.segment, r.From, r.Pos = r.prefix[len(r.prefix)-1], all[0].base, 0
	if err := r.settle(ctx); err != nil {
		return err
	}
	r.EndPos, r.To = r.segment.extent()
	if r.To-r.From > math.MaxInt32 {
		return patch.ErrCompaction
	}
	return nil
}

// run builds the patch in a temporary file and, if that succeeds, calls install. If no replica has the range,
// it marks the range as Lost, unless the log was truncated in the meantime.
func (r *rangeRepair) run(ctx context.Context, sources []patch.Source, install func(context.Context) error) (err error) {
	l := r.log
	name := l.file(offsetName(r.From, logSuffix+tmpSuffix))
	if r.file, err = vfs.OpenOrCreate(l.dir.fs, name); err != nil {
		return err
	}
	defer func() { _, _ = r.file.Close(), l.dir.fs.Remove(name) }()
	err = r.build(ctx, sources)
	if errors.Is(err, patch.ErrNoCopy) && l.tail.truncations.Load() == r.truncations {
		r.Lost = true
		l.health.corrupt.replace(r.From, r.To, *r.Corruption)
	}
	if err != nil {
		return err
	}
	if size, _ := r.segment.extent(); size-(r.EndPos-r.Pos)+r.patch.Size > math.MaxInt32 {
		return fmt.Errorf("%w: the segment would exceed 2 GiB", patch.ErrIncompatible)
	}
	if err := install(ctx); err != nil {
		return err
	}
	invariant.Sometimes(true, "a corrupt range is repaired")
	l.dir.metrics.repairs.Inc()
	l.health.repairs.Add(1)
	l.dir.logger.Warn("repaired corrupt records", "log", l.id.String(), "first_offset", r.From, "last_offset", r.To-1,
		"bytes", r.patch.Size, "complete", !r.patch.Partial, "cause", r.Err, "advice", "check the disk")
	return nil
}

func (r *rangeRepair) build(ctx context.Context, sources []patch.Source) (err error) {
	l, s := r.log, r.segment
	size, end := s.extent()
	t := patch.Target{
		From: r.From, To: r.To, Start: l.LocalStart(), Size: r.EndPos - r.Pos,
		Last: r.To == end, Limit: max(size, int64(l.Options().SegmentBytes)) - r.Pos,
		EpochAt: l.EpochAt, Neighbors: sync.OnceValues(r.neighbors), Committed: r.committed, Compaction: l.compaction(),
	}
	if r.prefix != nil {
		t.Limit = math.MaxInt32
		r.patch, err = patch.BuildPrefix(ctx, t, sources, r.file)
		return err
	}
	h, err := s.acquire()
	if err != nil { // the file is missing or cannot be opened, so only other replicas can help
		r.patch, err = patch.Build(ctx, &t, sources, r.file)
		return err
	}
	defer h.release()
	local := segment.Reader{Base: s.base, File: h, Size: size}
	// In a compacted log, the range includes the offset gaps around its batch. Another replica may be corrupt
	// in those gaps and still have the batch, so first request only the offsets in the batch's header.
	if from, to, ok := local.SoleBatch(&r.RangeError); ok && l.Sparse() && to-from < t.To-t.From {
		batch := t
		batch.From, batch.To, batch.Last = from, to, false
		if p, err := patch.Build(ctx, &batch, sources, r.file); err == nil && p.Fits(t.Size) {
			r.patch = p
			return nil
		}
		// No copy of the same size was found, so the batch's last offset may itself be corrupt. Keep t.To.
		t.From = from
	}
	r.patch, err = patch.Build(ctx, &t, sources, r.file)
	if err == nil && !r.patch.Partial {
		return nil
	}
	// Without a complete copy, a corrupt header field that the CRC does not cover can still be corrected from
	// the neighboring batches. If r.committed is set, the leader epoch is uncertain, so the correction is used
	// only if there are no sources. A batch that may be intact is not changed while another replica may have it.
	b := local.Reframe(&r.RangeError, l.EpochAt(r.To-1))
	if b == nil || r.committed && len(sources) > 0 || r.mayBeIntact && r.mayExistIn(ctx, sources) {
		return err
	}
	r.patch = patch.Patch{Size: int64(len(b))}
	_, err = r.file.WriteAt(b, 0)
	return err
}

// mayExistIn reports whether a source has the start of the range, whatever its epoch, or does not respond.
func (r *rangeRepair) mayExistIn(ctx context.Context, sources []patch.Source) bool {
	return slices.ContainsFunc(sources, func(read patch.Source) bool {
		c, err := read(ctx, r.From, r.To)
		return err != nil || !c.Missing
	})
}

// neighbors implements patch.Target.Neighbors.
func (r *rangeRepair) neighbors() (headers []record.Batch, _ error) {
	for _, offset := range []int64{r.From - 1, r.To} {
		s, err := r.log.readVerified(*r.log.segments.Load(), offset, r.log.End(), 1, true)
		if s.Len > 0 {
			header := make(record.Batch, record.HeaderSize)
			headers, err = append(headers, header), segment.ReadFull(s.File, header, s.Off)
		}
		s.Release()
		// A range can border on one in the next segment.
		if _, corrupt := errors.AsType[*segment.RangeError](err); err != nil && !corrupt && !errors.Is(err, ErrOutOfRange) {
			return nil, err
		}
	}
	return headers, nil
}

// stale reports whether the range may have moved or left the log. The caller holds maint.
func (r *rangeRepair) stale() bool {
	l := r.log
	return l.Err() != nil || l.tail.truncations.Load() != r.truncations || !slices.Contains(*l.segments.Load(), r.segment)
}

// writePatch writes the patch at the position of the range, and syncs the file.
func (r *rangeRepair) writePatch(f vfs.File) error {
	if err := copyRange(f, r.Pos, r.file, 0, r.patch.Size); err != nil {
		return err
	}
	return f.Datasync()
}

func copyRange(dst io.WriterAt, to int64, src io.ReaderAt, from, n int64) error {
	_, err := io.CopyN(io.NewOffsetWriter(dst, to), io.NewSectionReader(src, from, n), n)
	return err
}

// overwrite installs a patch of the original size. It restores the original bytes, so the WAL stays valid, and a
// crash leaves the range no worse than it was.
func (r *rangeRepair) overwrite() error {
	l, s := r.log, r.segment
	l.maint.Lock()
	defer l.maint.Unlock()
	if r.stale() {
		return errLogChanged
	}
	if err := s.unshareSealed(); err != nil {
		return err
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	defer s.repairs.Add(1)
	written := s.written()
	if err := copyRange(h, r.Pos, r.file, 0, r.patch.Size); err != nil {
		return err
	}
	// The kernel reports a write error only once. It may concern appended data, and the committer would no
	// longer see it, so a failure fences the log.
	if err := h.Datasync(); err != nil {
		return l.fence("sync repaired segment", err)
	}
	if s != l.active() {
		_ = l.dir.fs.SetModTime(s.path(logSuffix), time.UnixMilli(written)) // retention may date the segment by this time
	}
	s.mu.Lock()
	s.ends.clear()
	s.mu.Unlock()
	if err := s.rebuildIndex(); err != nil { // the old index may have been built from the corrupt data
		s.rejectIndex(err)
	}
	return r.finish(s, mark{offset: r.From, pos: r.Pos}, r.To)
}

// finish verifies the changed part of a segment and updates the list of corrupt ranges. The caller holds maint.
func (r *rangeRepair) finish(s *logSegment, from mark, to int64) error {
	l := r.log
	found, err := s.findCorruptions(from, to)
	if err != nil {
		return err
	}
	l.maint.aborted.rebuildAt = time.Time{}
	l.rebuildAborted()
	l.dir.checkpoints.enqueue(l)
	l.health.corrupt.replace(from.offset, to, found...)
	if slices.ContainsFunc(found, func(c Corruption) bool { return c.From <= r.From && c.To >= r.To }) {
		return fmt.Errorf("%w: it is still corrupt after the repair", patch.ErrIncompatible)
	}
	return nil
}

// settle seals the segment and moves the durable recovery point past it, so that its size may change. It
// returns errRepairLater if the recovery point cannot pass the segment yet.
func (r *rangeRepair) settle(ctx context.Context) error {
	l, d := r.log, r.log.dir
	l.seal(r.segment, d.clock.NowMillis(), func() bool { return true })
	if err := errors.Join(d.Flush(ctx), l.checkpoint()); err != nil {
		return err
	}
	if l.checkpointEntry().point.base <= r.segment.base {
		return errRepairLater
	}
	return d.checkpoints.save(true)
}

// split moves a range at the end of a file into a new, empty segment. A missing segment appears as a range at
// the end of the preceding file, and its records may be too large to fit into that file.
func (r *rangeRepair) split(ctx context.Context) error {
	if err := r.settle(ctx); err != nil {
		return err
	}
	l, old := r.log, r.segment
	l.maint.Lock()
	defer l.maint.Unlock()
	if r.stale() {
		return errLogChanged
	}
	s := newSegment(l, r.From)
	s.end = r.To
	if err := l.dir.wal.Revoke(l.id.walKey()); err != nil {
		return err
	}
	if err := l.makeFile(s); err != nil {
		return err
	}
	s.invalidateAborted()
	l.mu.Lock()
	all := l.segmentsCopy()
	l.setSegments(slices.Insert(all, slices.Index(all, old)+1, s))
	l.mu.Unlock()
	old.mu.Lock()
	old.end = r.From
	old.mu.Unlock()
	if x := old.aborted.Load(); x != nil {
		x.Truncate(r.From)
	}
	r.segment, r.Pos, r.EndPos = s, 0, 0
	l.health.corrupt.replace(r.From, r.To, *r.Corruption)
	return old.rebuildIndex()
}

// invalidateAborted marks the segment's transaction index as invalid, so that rebuildAborted rebuilds it from
// the batches. It does nothing if the log has no abort marker at or above the segment's base offset.
func (s *logSegment) invalidateAborted() {
	if s.base < s.log.offsets.abortEnd.Load() {
		s.abortedIndex().Invalidate()
	}
}

// rewrite installs a patch by swapping in a new file, in the same way as compaction. The file replaces the
// range's segment, or all segments in r.prefix if that is set.
func (r *rangeRepair) rewrite(ctx context.Context) error {
	l := r.log
	l.rewriting.Lock()
	defer l.rewriting.Unlock()
	if err := r.settle(ctx); err != nil {
		return err
	}
	plan := &cleaningPlan{log: l, truncations: r.truncations}
	if err := r.markDirty(plan); err != nil {
		return err
	}
	group := r.prefix
	if group == nil {
		group = []*logSegment{r.segment}
	}
	s, err := r.writeSegment(group[0].base)
	if err != nil {
		return err
	}
	if r.patch.PurgeOffset > 0 {
		l.cleaning.repairs.Add(1)
		defer l.cleaning.repairs.Add(1)
	}
	swap := &cleaning{cleaner: &l.dir.cleaner, ctx: ctx, log: l, plan: plan}
	if err := swap.replace(group, s); err != nil {
		return err
	}
	l.maint.Lock()
	defer l.maint.Unlock()
	if all := *l.segments.Load(); l.Sparse() { // the patch may restore records that later markers abort
		for _, later := range all[findSegment(all, s.base)+1:] {
			later.invalidateAborted()
		}
	}
	_, end := s.extent()
	return r.finish(s, mark{offset: s.base}, end)
}

// markDirty lowers the clean point to the start of the range, because the patch may contain superseded records.
// After a restart, the lowered clean point would no longer bound the purge offset. So markDirty first stores
// the greater of the log's and the patch's purge offsets.
func (r *rangeRepair) markDirty(plan *cleaningPlan) error {
	l := r.log
	l.cleaning.inherited.Store(max(l.cleaning.inherited.Load(), l.PurgeOffset(), r.patch.PurgeOffset))
	if err := l.dir.inheritedPurges.save(); err != nil {
		return err
	}
	if l.cleaning.point.Load() <= r.From {
		return nil
	}
	return l.dir.cleaner.mark(plan, r.From)
}

// writeSegment writes a durable copy of the segment with the patch in place of the range.
func (r *rangeRepair) writeSegment(base int64) (*logSegment, error) {
	l, old := r.log, r.segment
	s := newSegment(l, base)
	size, end := old.extent()
	s.size, s.end = r.Pos+r.patch.Size+size-r.EndPos, end
	name := s.path(logSuffix) + cleanedSuffix
	f, err := l.dir.fs.Create(name)
	if err != nil {
		return nil, err
	}
	if err = r.copyIntact(f, size); err == nil {
		err = r.writePatch(f)
	}
	if err == nil {
		err = s.walkIndex(f, &s.index, 0, s.size, new(int64), true)
	}
	if err != nil && !errors.Is(err, ErrCorrupt) { // other corrupt ranges in the segment are no obstacle; they are repaired separately
		return nil, errors.Join(err, f.Close(), l.dir.fs.Remove(name))
	}
	s.index.addTime()
	s.invalidateAborted()
	s.synced, s.open = s.size, newHandle(f, 1)
	return s, nil
}

// copyIntact copies the bytes before and after the range to their positions in a new file.
func (r *rangeRepair) copyIntact(f vfs.File, size int64) error {
	if r.Pos == 0 && r.EndPos == size {
		return nil // the old file may be missing
	}
	h, err := r.segment.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	err = errors.Join(copyRange(f, 0, h, 0, r.Pos), copyRange(f, r.Pos+r.patch.Size, h, r.EndPos, size-r.EndPos))
	if errors.Is(err, syscall.EIO) || errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: other parts of the segment are unreadable: %w", patch.ErrIncompatible, err)
	}
	return err
}
