package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Recovery cannot open a log that lacks its first segment, or the recent batches from which it derives the
// producer state. This file repairs the files of such a log, so that recovery can run again.

// awaitsRestore reports whether recovery found the log corrupt, repairs are enabled, and Repair has not yet
// changed its files.
func (l *Log) awaitsRestore() bool {
	return l.recovered.unopened != nil && l.dir.onCorruption != nil && errors.Is(l.Err(), ErrCorrupt) && !l.Restored()
}

// Restored reports whether Repair has changed the files of an offline log, so that Directory.Reopen may succeed.
func (l *Log) Restored() bool { return l.health.restored.Load() }

// openFiles returns a Log for verified reads of the segment files in path, without recovering them. If the
// first segment or the segment of e's recovery point is missing, an empty segment stands in for it. The Log is
// marked as closed, so that a read that finds corruption requests no repair. The caller must close its files,
// for example with shut.
func (d *Directory) openFiles(path string, e checkpointEntry, cleanPoint int64) (*Log, error) {
	files, err := listSegments(d.fs, path)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 || files[0].base > e.start {
		files = slices.Insert(files, 0, segmentFiles{base: e.start})
	}
	if i, found := slices.BinarySearchFunc(files, e.point.base, segmentFiles.compareBase); !found && e.point.base > e.start {
		files = slices.Insert(files, i, segmentFiles{base: e.point.base})
	}
	l := newLog(d, e.id, path, d.defaults)
	l.health.closed.Store(true)
	l.recovered.unopened = &e
	l.cleaning.point.Store(cleanPoint)
	l.importedEnd.Store(d.imports.ends.stored(e.id.String()))
	l.offsets.start.Store(e.start)
	l.offsets.end.Store(segment.NoEnd)
	r, all := &recovery{log: l}, make([]*logSegment, len(files))
	for i, f := range files {
		all[i] = r.durableSegment(f, segment.NoEnd)
		if i > 0 {
			all[i-1].end = f.base
		}
	}
	l.setSegments(all)
	return l, nil
}

func (f segmentFiles) compareBase(base int64) int { return cmp.Compare(f.base, base) }

// listSegments returns the segments in a log's directory, oldest first.
func listSegments(fsys vfs.FS, path string) ([]segmentFiles, error) {
	infos, err := fsys.ReadDir(path)
	sizes := map[string]int64{}
	for _, info := range infos {
		sizes[info.Name] = info.Size
	}
	var files []segmentFiles
	for name, size := range sizes {
		if base, ok := parseOffsetName(name, logSuffix); ok {
			files = append(files, segmentFiles{
				base: base, size: size, index: sizes[offsetName(base, indexSuffix)], timeIndex: sizes[offsetName(base, timeIndexSuffix)],
			})
		}
	}
	slices.SortFunc(files, func(a, b segmentFiles) int { return a.compareBase(b.base) })
	return files, err
}

// survey verifies all segments of an offline log, and caches the result. It returns a view of the files (see
// openFiles) with their corrupt ranges and leader epochs.
func (l *Log) survey(ctx context.Context) (*Log, error) {
	if files := l.health.files.Load(); files != nil {
		return files, nil
	}
	e := *l.recovered.unopened
	files, err := l.dir.openFiles(l.dirPath(), e, l.cleaning.point.Load())
	if err != nil {
		return nil, err
	}
	r := &recovery{log: files, entry: e, known: true, hasEpochs: true, flushed: max(e.point.offset, l.recovered.flushed)}
	saved, _ := r.savedEpochs() // if the file is unusable, the epochs come from the intact batches
	saved = cutEpochs(saved, e.point.offset)
	files.epochs.Store(&saved)
	r.epochs = slices.Clone(saved)
	all := *files.segments.Load()
	for i, s := range all {
		var following []int32
		if i+1 < len(all) {
			following = leadingEpochs(l.dir.fs, all[i+1].path(logSuffix))
		}
		if err := r.surveySegment(ctx, s, following); err != nil {
			return nil, err
		}
	}
	files.epochs.Store(&r.epochs)
	files.cleaning.purged.Store(max(l.cleaning.purged.Load(), l.cleaning.inherited.Load()))
	l.health.files.Store(files)
	return files, nil
}

// leadingEpochs returns nil for a segment file that is unreadable. Its own verification reports that.
func leadingEpochs(fsys vfs.FS, path string) []int32 {
	f, err := fsys.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil
	}
	v := segment.Reader{File: f, Size: size}.Verify(segment.Expected{})
	defer v.Close()
	return v.LeadingEpochs()
}

func (r *recovery) surveySegment(ctx context.Context, s *logSegment, following []int32) error {
	defer s.closeFile()
	note := func(bad *segment.RangeError) {
		if bad.To == segment.NoEnd {
			bad.To = r.flushed // a defect above the flushed offset is a torn write, not corruption
		}
		if bad.From < bad.To {
			s.noteCorruption(bad, 0)
		}
	}
	v, done, err := s.verifier()
	if bad, ok := errors.AsType[*segment.RangeError](err); ok {
		note(bad)
		return nil
	}
	if err != nil {
		return err
	}
	defer done()
	if n := len(r.epochs); n > 0 && r.epochs[n-1].Start <= s.base {
		v.FollowEpoch(r.epochs[n-1].Epoch)
	}
	v.PrecedeEpochs(following)
	for ctx.Err() == nil {
		b, err := v.Next()
		switch bad, corrupt := errors.AsType[*segment.RangeError](err); {
		case corrupt:
			note(bad)
		case errors.Is(err, io.EOF):
			note(&segment.RangeError{From: v.Offset(), To: s.end, Pos: v.Pos(), EndPos: v.Pos(), Err: fmt.Errorf("%w %d", segment.ErrMissing, v.Offset())})
			return nil
		case err != nil:
			return err
		default:
			r.noteEpoch(b.Header)
		}
	}
	return ctx.Err()
}

// restore is Repair for an offline log.
func (l *Log) restore(ctx context.Context, sources []patch.Source) error {
	files, err := l.survey(ctx)
	if err != nil {
		return err
	}
	changed, err := l.restoreEmptyEnd(files.active())
	for _, c := range files.Corruptions() {
		// Above the recovery point, the leader epoch of a range is certain only if an intact batch of the same
		// epoch follows it. Without one, the patch is restricted to committed records.
		followed := c.EndPos < c.segment.size && files.EpochAt(c.To) == files.EpochAt(c.From)
		r := &rangeRepair{Corruption: &c, log: files, committed: c.To > l.recovered.unopened.point.offset && !followed}
		r.mayBeIntact = errors.Is(c.Err, segment.ErrEpochOrder)
		if failed := r.run(ctx, sources, func(context.Context) error { return l.restoreRange(r) }); failed != nil {
			err = fmt.Errorf("%s: %w", c.Offsets(), failed)
		} else {
			changed = true
		}
		c.segment.closeFile()
	}
	if changed {
		l.health.restored.Store(true)
		return nil
	}
	return cmp.Or(err, fmt.Errorf("%w: %w", patch.ErrIncompatible, l.Err()))
}

// restoreEmptyEnd creates the file of s, the last segment, if it is missing and no flushed records are expected
// in it.
func (l *Log) restoreEmptyEnd(s *logSegment) (created bool, err error) {
	l.maint.Lock()
	defer l.maint.Unlock()
	there, err := vfs.Exists(l.dir.fs, s.path(logSuffix))
	if there || err != nil || l.health.closed.Load() || s.base < max(l.recovered.unopened.point.offset, l.recovered.flushed) {
		return false, err
	}
	defer s.closeFile()
	err = l.makeFile(s)
	return err == nil, err
}

// restoreRange writes a patch into a file of an offline log. The recovery point refers to byte positions, so
// the patch must restore the original bytes. It must be complete and have the size of the range, except that a
// patch without offset gaps may have any size at the end of the file, which may have been truncated.
func (l *Log) restoreRange(r *rangeRepair) error {
	s, fsys := r.segment, l.dir.fs
	extends := r.EndPos == s.size && !r.patch.Sparse && !r.patch.Partial
	if !extends && !r.patch.Fits(r.EndPos-r.Pos) {
		return fmt.Errorf("%w: the other replicas no longer have the same batches", patch.ErrIncompatible)
	}
	l.maint.Lock()
	defer l.maint.Unlock()
	if l.health.closed.Load() {
		return ErrClosed
	}
	// Remove the indexes and txnindex-checkpoint, because they may have been built without the range.
	if err := removeFiles(fsys, l.dirPath(), offsetName(s.base, indexSuffix), offsetName(s.base, timeIndexSuffix), txnCheckpointName); err != nil {
		return err
	}
	if err := s.unshare(); err != nil {
		return err
	}
	f, err := vfs.OpenOrCreate(fsys, s.path(logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	return cmp.Or(r.writePatch(f), fsys.SyncDir(l.dirPath()))
}
