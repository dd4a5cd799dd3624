package storage

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// replace swaps a cleaned segment, whose file is complete and durable, for the segments it was built from. If a
// crash interrupts it, the next start completes or undoes the swap (finishReplacements). Each step is synced
// before the next:
//
//  1. The file is renamed from .cleaned to .swap, which commits the swap.
//  2. The files of the old segments are renamed to .deleted, and the new indexes are written. Without the
//     sync, a crash could restore the old segments next to the new one, with all records that compaction
//     has removed.
//  3. The file gets its final name. Without the sync, a crash could restore the .swap file, which would then
//     replace newer data.
//
// Slices of the old segments stay valid; later reads find the new one.
func (r *cleaning) replace(group []*logSegment, s *logSegment) error {
	l, fsys := r.log, r.dir.fs
	l.maint.Lock()
	defer l.maint.Unlock()
	name := s.path(logSuffix)
	if r.changed() || !l.hasRun(group) {
		s.open.release()
		_ = fsys.Remove(name + cleanedSuffix)
		return errLogChanged
	}
	err := l.dir.wal.Revoke(l.id.walKey()) // the WAL entries of the old segments do not match the new file
	if err == nil {
		err = fsys.Rename(name+cleanedSuffix, name+swapSuffix)
	}
	if err != nil {
		s.open.release()
		_ = fsys.Remove(name + cleanedSuffix)
		return fmt.Errorf("storage: compact %s: %w", l.id, err)
	}
	if err := retryTooManyFiles(r.ctx, func() error { return fsys.SyncDir(l.dirPath()) }); err != nil {
		s.open.release()
		return l.fence("swap in compacted segment", err)
	}
	s.pinned.Store(true) // keep the file open, because it does not have its final name yet
	l.dir.files.opened(s)
	l.publish(group, s)
	if slices.ContainsFunc(group, func(old *logSegment) bool { return old.aborted.Load() != nil }) {
		l.maint.aborted.outdated = true // the next checkpoint writes the new transaction index
	}
	err = l.dropSegments(group, deletedByCompaction)
	if err == nil {
		s.writeCleanedIndex()
		err = retryTooManyFiles(r.ctx, l.syncNames)
	}
	if err == nil {
		err = fsys.Rename(name+swapSuffix, name)
	}
	if err == nil {
		s.pinned.Store(false)
		err = retryTooManyFiles(r.ctx, func() error { return fsys.SyncDir(l.dirPath()) })
	}
	if err != nil {
		return l.fence("swap in compacted segment", err)
	}
	l.dir.checkpoints.enqueue(l) // the checkpoint removes the producer snapshots at the starts of the merged segments
	return nil
}

// writeCleanedIndex writes the indexes of a cleaned segment. If that fails, perhaps for lack of space, it
// removes the index files, and the checkpointer rebuilds them later.
func (s *logSegment) writeCleanedIndex() {
	err := s.writeIndex(true)
	if err == nil {
		return
	}
	fsys := s.log.dir.fs
	_, _ = fsys.Remove(s.path(indexSuffix)), fsys.Remove(s.path(timeIndexSuffix))
	s.log.dir.logger.Warn("cannot write index of compacted segment; rebuilding it", "segment", s.path(logSuffix), "error", err)
}

// hasRun reports whether the segments of group are still in the log, adjacent and sealed.
func (l *Log) hasRun(group []*logSegment) bool {
	all := *l.segments.Load()
	i := slices.Index(all, group[0])
	return i >= 0 && i+len(group) < len(all) && slices.Equal(all[i:i+len(group)], group)
}

// publish replaces a group of segments in the list by s.
func (l *Log) publish(group []*logSegment, s *logSegment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := *l.segments.Load()
	i := slices.Index(all, group[0])
	l.setSegments(slices.Concat(all[:i], []*logSegment{s}, all[i+len(group):]))
	l.size.Add(s.size)
}

// finishReplacements completes the swaps that a crash has interrupted, before the log is opened. It removes
// .cleaned files, which are not committed yet, and lets .swap files replace the segments they were built from.
// It reports whether there were any .swap files.
func (r *recovery) finishReplacements(infos []vfs.FileInfo) (finished bool, err error) {
	l := r.log
	var swaps []int64
	bases := map[int64]bool{} // base offsets of all segments with a file, even if only an index is left
	for _, info := range infos {
		if strings.HasSuffix(info.Name, cleanedSuffix) {
			r.remove(info.Name)
		}
		if base, ok := parseOffsetName(info.Name, logSuffix+swapSuffix); ok {
			swaps = append(swaps, base)
		}
		for _, suffix := range segmentSuffixes {
			if base, ok := parseOffsetName(info.Name, suffix); ok {
				bases[base] = true
			}
		}
	}
	if len(swaps) == 0 {
		return false, nil
	}
	if err := l.dir.fs.SyncDir(l.dirPath()); err != nil { // after a process crash, the rename may not be durable
		return false, err
	}
	for _, swap := range swaps {
		if err := r.finishReplacement(swap, bases); err != nil {
			return false, err
		}
	}
	return true, nil
}

// finishReplacement completes steps 2 and 3 of cleaning.replace for one .swap file.
func (r *recovery) finishReplacement(swap int64, bases map[int64]bool) error {
	l, fsys := r.log, r.log.dir.fs
	s, err := r.readSwap(swap)
	if err != nil {
		return err
	}
	for _, base := range slices.Sorted(maps.Keys(bases)) {
		if base >= swap && base < s.end {
			r.drop(segmentFiles{base: base})
		}
	}
	s.writeCleanedIndex()
	if err := fsys.SyncDir(l.dirPath()); err != nil {
		return err
	}
	name := s.path(logSuffix)
	if err := fsys.Rename(name+swapSuffix, name); err != nil {
		return err
	}
	l.dir.logger.Info("completed interrupted swap of compacted segment", "segment", name, "end", s.end)
	return fsys.SyncDir(l.dirPath())
}

// readSwap builds the index of a cleaned segment and finds its end offset, which is also the end of the
// segments that it replaces.
func (r *recovery) readSwap(base int64) (*logSegment, error) {
	s := newSegment(r.log, base)
	path := s.path(logSuffix) + swapSuffix
	f, err := r.log.dir.fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	w := segment.NewScanner(f, 0, size, segment.Headers)
	defer w.Close()
	for {
		b, err := w.Next()
		switch {
		case errors.Is(err, io.EOF):
			s.index.addTime()
			return s, nil
		case err != nil && segment.IsCorrupt(err):
			return nil, &CorruptionError{Path: path, Position: w.Pos, Offset: s.end, Err: err}
		case err != nil:
			return nil, err
		}
		s.addBatch(b.Header, b.Size, int64(r.log.options.Load().IndexIntervalBytes))
	}
}

// mark durably sets a log's clean point. It returns errLogChanged instead if the log was truncated, has failed
// or was closed after the plan was made.
func (c *cleaner) mark(p *cleaningPlan, offset int64) error {
	l := p.log
	l.maint.Lock()
	defer l.maint.Unlock()
	if l.Err() != nil || l.tail.truncations.Load() != p.truncations {
		return errLogChanged
	}
	l.cleaning.point.Store(offset)
	return c.points.save()
}
