package storage

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Segments that were imported from Apache Kafka differ from the others in three ways:
//
//   - They may have offset gaps although the log has no clean point. The import does not read every segment,
//     and a Kafka follower does not record that its leader's log was compacted.
//   - Their indexes may be coarser.
//   - Their .log and index files may be hard links to Kafka's originals. A linked file must be copied before a
//     write. A .log file is copied before its segment accepts appends, so writing batches, preallocating and
//     replaying the WAL need no check.

// imports is what a directory knows about its imported logs.
type imports struct {
	ends      *offsetFile
	linked    atomic.Bool // Kafka's original files existed at startup; the check of the free space reads it during recovery
	heldUntil int64       // when LogOptions.HoldImported stops delaying compaction, in Unix milliseconds
}

func newImports(d *Directory) imports {
	return imports{ends: newOffsetFile(d, importedEndsName, func(l *Log) int64 {
		if l.hasImported() || l.ImportedEnd() > 0 && l.Err() != nil {
			return l.ImportedEnd()
		}
		return -1
	})}
}

func (m *imports) load() error {
	d := m.ends.dir
	linked, err := vfs.Exists(d.fs, filepath.Join(d.path, datadir.OriginalName))
	if err != nil {
		return err
	}
	m.linked.Store(linked)
	m.heldUntil = d.clock.NowMillis() + time.Hour.Milliseconds()
	const without = "all existing segments count as imported from Kafka"
	if m.ends.unsure, err = lacksImportedEnds(d.fs, d.path); err != nil {
		return err
	}
	if m.ends.unsure {
		d.logger.Warn(importedEndsName + " is missing; " + without)
	}
	if err := m.ends.load(without); err != nil {
		return err
	}
	if m.ends.unsure && d.loaded != nil {
		for name, e := range d.loaded.entries {
			m.ends.written[name] = e.point.offset
		}
	}
	return nil
}

// ImportedEnd returns the offset below which Kafka may have written the records. It is 0 or negative if no
// import is recorded for the log. It does not change when the imported records are deleted or truncated.
func (l *Log) ImportedEnd() int64 { return l.importedEnd.Load() }

// KafkaEnd returns the offset below which Kafka has accepted the records. Unlike ImportedEnd, it covers the records that
// this replica has copied since the import, and follows truncations. It equals ImportedEnd if the log has no epoch below
// LogOptions.ImportEpoch.
func (l *Log) KafkaEnd() int64 {
	first := l.options.Load().ImportEpoch
	if epochs := *l.epochs.Load(); first == 0 || len(epochs) == 0 || epochs[0].Epoch >= first {
		return l.ImportedEnd()
	}
	_, end := l.EpochEnd(first - 1)
	return end
}

// ImportedTransaction returns a producer's open transaction if it starts below KafkaEnd, and otherwise nil.
// It also returns the offset of the producer's last marker, or -1 if that is unknown.
func (l *Log) ImportedTransaction(producerID int64) (open *producers.Unmarked, marker int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.UnmarkedBelow(producerID, l.KafkaEnd())
}

// MostlyLinked reports whether Kafka's original files would keep most of the log's space. Imported segments have separate files
// after a move or a compaction. The linked ones are usually adjacent, so it examines only the segment in the middle of the log.
func (l *Log) MostlyLinked() bool {
	rest := l.Size() / 2
	for _, s := range *l.segments.Load() {
		size, _ := s.extent()
		rest -= size
		if rest < 0 {
			return s.imported() && s.shared()
		}
	}
	return false
}

// KeepsOriginals reports whether the directory still has Kafka's original files. Removing a linked segment then frees
// no space.
func (d *Directory) KeepsOriginals() bool {
	if !d.imports.linked.Load() {
		return false
	}
	found, err := vfs.Exists(d.fs, filepath.Join(d.path, datadir.OriginalName))
	return found || err != nil
}

// lacksRoomBesideOriginals reports whether a pass could bring the disk close to rejecting writes. Replacing a linked segment
// frees nothing, so the pass may add the size of all of them. Once the other segments are larger, it may free more than it adds.
func (p *cleaningPlan) lacksRoomBesideOriginals() bool {
	d := p.log.dir
	if !p.log.hasImported() || !d.KeepsOriginals() {
		return false
	}
	var linked, separate uint64
	for _, s := range p.segments {
		size, _ := s.extent()
		if s.imported() && s.shared() {
			linked += uint64(size)
		} else {
			separate += uint64(size)
		}
	}
	total, free, err := d.fs.Usage(d.path)
	return linked > separate && err == nil && total > 0 && free < linked+2*LowSpace(total)
}

// trustedCleanPoint returns the offset from which a pass must read the keys, given the clean point. Kafka keeps the
// clean point of a log that was removed, and applies it to the next log with that name. A pass that relied on it would
// purge tombstones without the values that they delete. Such a point still decides when a pass is due, because a pass
// duplicates the segments that are linked to Kafka's originals.
func (l *Log) trustedCleanPoint(point int64) int64 {
	if point > l.ImportedEnd() || !l.hasImported() {
		return point
	}
	return min(point, max(l.cleaning.passed.Load(), l.Start()))
}

func (l *Log) hasImported() bool { return l.ImportedEnd() > 0 && (*l.segments.Load())[0].imported() }

func (s *logSegment) imported() bool { return s.base < s.log.ImportedEnd() }

// shared reports whether the segment's file may be a hard link to one of Kafka's original files.
func (s *logSegment) shared() bool {
	if !s.log.dir.imports.linked.Load() {
		return false
	}
	info, err := s.log.dir.fs.Stat(s.path(logSuffix))
	return info.Shared || err != nil
}

// unshare replaces the segment's .log file with a copy, if it is a hard link to Kafka's original. Handles that
// were acquired earlier still refer to the original, and must not be written to. The caller holds maint or is
// recovering the log, and excludes appends to the segment.
func (s *logSegment) unshare() error {
	if !s.shared() {
		return nil
	}
	err := s.checkRoomToUnshare()
	if err == nil {
		err = vfs.Unshare(s.log.dir.fs, s.path(logSuffix))
	}
	s.mu.Lock() // drop the old handle even after an error, because the copy may already be in place
	s.generation++
	s.mu.Unlock()
	s.closeFile()
	if err != nil {
		return fmt.Errorf("%w: %s: copy Kafka's original segment before changing it: %w; free space, or run 'chronik-server kafka finish'",
			ErrStorage, s.log.id, err)
	}
	return nil
}

// checkRoomToUnshare fails if a copy of the segment cannot fit. The callers retry, and each attempt would fill the disk
// for all other logs. It counts the allocated bytes, because the file system may compress.
func (s *logSegment) checkRoomToUnshare() error {
	info, statErr := s.log.dir.fs.Stat(s.path(logSuffix))
	total, free, err := s.log.dir.Usage()
	need := min(info.Size, info.Allocated)
	if statErr == nil && err == nil && total > 0 && uint64(need) > free { // if a size is unknown, the attempt decides
		return fmt.Errorf("it needs %d MiB, but %d MiB are free: %w", need>>20+1, free>>20, syscall.ENOSPC)
	}
	return nil
}

// unshareSealed is unshare for a log that accepts appends. It skips the active segment, whose .log file is not
// a link in such a log.
func (s *logSegment) unshareSealed() error {
	if s == s.log.active() {
		return nil
	}
	return s.unshare()
}

func (s *logSegment) unshareIndexes() (err error) {
	for _, suffix := range []string{indexSuffix, timeIndexSuffix} {
		if s.log.dir.imports.linked.Load() && err == nil {
			err = vfs.Unshare(s.log.dir.fs, s.path(suffix))
		}
	}
	return err
}

// refine scans the batch headers from e, an entry of an imported index. It returns an exact entry for the last
// scanned batch for which ok holds, or e if there is none. Imported entries may be inexact: when a follower or
// the cleaner of Kafka 3 appends many batches, it writes one entry, with the position of the first batch and
// the offset of the last.
func (s *logSegment) refine(e segment.Hint, ok func(segment.OffsetEntry) bool) segment.Hint {
	const maxAppend = 16 << 20 // bounds the scan; entries that are further apart indicate an incomplete index
	h, err := s.acquire()
	if err != nil {
		return e
	}
	defer h.release()
	size, _ := s.extent()
	w := segment.NewScanner(h, int64(e.Pos), size, segment.Headers)
	defer w.Close()
	for limit, previous := w.Pos+maxAppend, s.base-1; w.Pos < limit; {
		b, err := w.Next()
		if err != nil || b.Header.BaseOffset() <= previous {
			break
		}
		previous = b.Header.LastOffset()
		exact := segment.OffsetEntry{Rel: int32(previous - s.base), Pos: int32(b.Pos)}
		if s.base+int64(exact.Rel) != previous || !ok(exact) {
			break
		}
		e = segment.Hint{OffsetEntry: exact, Indexed: true, Gap: b.Size}
	}
	return e
}
