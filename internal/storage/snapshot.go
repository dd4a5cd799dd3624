package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// Snapshot is a committed range of a log at one moment, with the state that a copy of it needs.
//
// It keeps its segment files open until Release, so later appends, retention, compaction and the deletion of
// the log neither change it nor wait for it. Only a truncation, the recovery of a failed log, or a repair can
// change the captured bytes in place. After a truncation or a failure of the log, reads return an error.
type Snapshot struct {
	// Start and End bound the offsets. The first segment may have records below Start.
	Start, End int64
	// Segments is never empty. Each segment starts where the previous one ends.
	Segments []SnapshotSegment
	// Epochs has the leader epochs of the records from Start to End.
	Epochs []Epoch
	// Aborted has the aborted transactions that overlap the segments, in the order of their markers. A marker
	// may be at or above End, and even above the high watermark: after a crash, the stored high watermark can be
	// below the marker of a transaction that LastStable has already passed.
	Aborted []txnindex.Entry
	// BaseProducers is the producer state before the first segment, and EndProducers the state at End, both in
	// the format of a .snapshot file.
	BaseProducers, EndProducers []byte
	// Gaps reports that compaction, here or in Kafka before an import, may have removed offsets between batches. A
	// copy then needs a clean point.
	Gaps bool
	// PurgeOffset is the result of Log.PurgeOffset when the snapshot was taken.
	PurgeOffset int64
	// Omitted is the size in bytes of the segments that SnapshotRecords left out because of maxBytes.
	Omitted int64
}

// SnapshotSegment is a segment of a Snapshot. The checksums of its batches have not been verified.
type SnapshotSegment struct {
	segment.Reader
	End int64 // the offset after its last batch
	// Skipped is the size of the leading batches below the start offset given to SnapshotRecords. Verify starts
	// after them.
	Skipped int64

	afterSkipped int64
	file         *snapshotFile
}

// Snapshot captures the whole batches that have offsets at or above from, and end before the offset below. It
// limits the range to the local start and the high watermark, and returns an OutOfRangeError if the limited
// range starts after its end. The caller releases the snapshot, which holds a file descriptor for each segment
// that is not empty.
//
// If the range ends before the high watermark, compaction may have removed records in favor of later ones that
// the snapshot lacks.
func (l *Log) Snapshot(from, below int64) (*Snapshot, error) {
	return l.snapshot(from, below, func(snap *Snapshot, segments []*logSegment, from, below int64) error {
		if err := snap.captureRecords(l, segments, from, below, math.MaxInt64); err != nil {
			return err
		}
		return snap.captureState(l, segments)
	})
}

// SnapshotRecords is Snapshot without the producer state and the aborted transactions, so it need not replay
// the segments' batch headers. It ends early, at a segment boundary, once the segments after the first have
// reached maxBytes.
func (l *Log) SnapshotRecords(from, below, maxBytes int64) (*Snapshot, error) {
	return l.snapshot(from, below, func(snap *Snapshot, segments []*logSegment, from, below int64) (err error) {
		if err := snap.captureRecords(l, segments, from, below, maxBytes); err != nil {
			return err
		}
		switch first := &snap.Segments[0]; {
		case first.Size == 0 || from <= first.Base:
		case from >= first.End:
			first.Skipped, first.afterSkipped = first.Size, first.End
		default:
			size, _, view := segments[0].indexed()
			first.Skipped, first.afterSkipped, err = segments[0].boundary(first.file.handle, view, size, from)
		}
		return err
	})
}

// CompactionReach returns the highest end of a dirty part that the cleaner has worked on in this process. In that
// time, the cleaner has removed no record at or above that offset, and none in favor of a record there. The value
// rises before a pass removes anything, and a truncation lowers it to the new log end.
//
// A pass may drop aborted records because of a marker above that offset. A dirty part ends at or below the last
// stable offset, though, so the marker was committed before the pass started.
func (l *Log) CompactionReach() int64 { return l.cleaning.reach.Load() }

// CleanPoint returns the offset below which the log has been compacted, or 0. A pass raises it above the local
// start only after it has removed the superseded records.
func (l *Log) CleanPoint() int64 { return max(l.cleaning.point.Load(), 0) }

// GapsUnexplained reports whether the log may have offset gaps, although it has no record of a compaction. A replica
// that has copied a compacted log is in that state until it compacts that log itself.
func (l *Log) GapsUnexplained() bool { return l.cleaning.point.Load() == 0 }

func (l *Log) snapshot(from, below int64, capture func(snap *Snapshot, segments []*logSegment, from, below int64) error) (*Snapshot, error) {
	l.maint.Lock() // excludes truncation, retention and the cleaner's replacements
	defer l.maint.Unlock()
	if err := l.Err(); err != nil {
		return nil, err
	}
	start := l.LocalStart()
	committed := max(start, min(l.RetentionBound(), l.End()))
	if from, below = max(from, start), min(below, committed); from > below {
		return nil, &OutOfRangeError{Offset: from, Start: start, End: below}
	}
	snap := &Snapshot{Gaps: l.cleaning.point.Load() >= 0 || l.hasImported(), PurgeOffset: l.PurgeOffset()}
	segments := *l.segments.Load()
	if err := capture(snap, segments[findSegment(segments, from):], from, below); err != nil {
		snap.Release()
		return nil, fmt.Errorf("snapshot of %s: %w", l.id, err)
	}
	return snap, nil
}

func (snap *Snapshot) captureRecords(l *Log, segments []*logSegment, from, below, maxBytes int64) error {
	for i, s := range segments[:findSegment(segments, below-1)+1] {
		if maxBytes <= 0 && i > 0 {
			size, _ := s.extent()
			snap.Omitted += size
			continue
		}
		part, err := s.snapshot(below)
		if err != nil {
			return err
		}
		if i > 0 {
			maxBytes -= part.Size
		}
		snap.Segments, snap.End = append(snap.Segments, part), part.End
	}
	snap.Start = min(from, snap.End)
	snap.Epochs = cutEpochs(trimEpochs(*l.epochs.Load(), snap.Start), snap.End)
	return nil
}

func (snap *Snapshot) captureState(l *Log, segments []*logSegment) error {
	atBase, err := l.producersAt(segments[0].base)
	if err != nil {
		return err
	}
	atEnd, err := l.producersAt(snap.End)
	if err != nil {
		return err
	}
	snap.BaseProducers, snap.EndProducers = atBase.Encode(), atEnd.Encode()

	snap.Aborted, err = abortedEntries(segments, snap.End)
	if errors.Is(err, txnindex.ErrInvalid) { // schedule a rebuild of the index, so that a later snapshot succeeds
		l.checkpointing.brokenIndex.Store(true)
		l.dir.checkpoints.enqueue(l)
	}
	return err
}

// abortedEntries returns the segments' aborted transactions that start below end.
func abortedEntries(segments []*logSegment, end int64) ([]txnindex.Entry, error) {
	var all []txnindex.Entry
	for _, s := range segments {
		x := s.aborted.Load()
		if x == nil {
			continue
		}
		entries, err := x.Entries()
		if err != nil {
			return nil, err
		}
		done := len(entries) > 0 && entries[len(entries)-1].Stable >= end
		all = append(all, slices.DeleteFunc(entries, func(e txnindex.Entry) bool { return e.First >= end })...)
		if done {
			break
		}
	}
	return all, nil
}

// snapshot opens the segment's file, and returns a view of the batches that end below an offset. The caller
// holds maint.
func (s *logSegment) snapshot(below int64) (SnapshotSegment, error) {
	size, end, view := s.indexed()
	s.doubtsTimes() // caches the result for Indexes, which may run after the segment is deleted
	f := &snapshotFile{source: s, truncations: s.log.tail.truncations.Load()}
	if size > 0 { // an empty segment may have no file
		h, err := s.acquire()
		if err != nil {
			return SnapshotSegment{}, s.openFailed(err)
		}
		if below < end {
			if size, end, err = s.boundary(h, view, size, below); err != nil {
				h.release()
				return SnapshotSegment{}, err
			}
		}
		f.handle = h
		s.log.dir.snapshotFiles.Store(f, s)
	}
	return SnapshotSegment{Reader: segment.Reader{Base: s.base, File: io.NewSectionReader(f, 0, size), Size: size}, End: end, file: f}, nil
}

// indexed returns the segment's size, end offset and index view, consistent with each other.
func (s *logSegment) indexed() (size, end int64, v indexView) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size, s.end, s.index.view()
}

// boundary returns the position and the offset after the last batch that ends below an offset of the segment.
func (s *logSegment) boundary(f io.ReaderAt, v indexView, size, below int64) (pos, end int64, err error) {
	w, b, err := s.seek(f, v, size, below-1)
	if err != nil {
		return 0, 0, err
	}
	defer w.Close()
	if b.NextOffset() == below {
		return b.End(), below, nil
	}
	return b.Pos, b.After, nil
}

// Indexes returns the segment's offset and time indexes. It builds them from the batches, because the log's
// index files have no checksums, lag behind the data, and are rewritten in place.
func (s SnapshotSegment) Indexes() ([]segment.OffsetEntry, []segment.TimeEntry, error) {
	x, budget := newIndex(), unpackedBySearch+unpackedByteOfFile*s.Size
	if err := s.file.source.walkIndex(s.File, &x, 0, s.Size, &budget, false); err != nil {
		return nil, nil, err
	}
	x.addTime()
	return x.offsets, x.times, nil
}

// Verify returns a verifier for the batches of one of the snapshot's segments. The caller closes it.
func (snap *Snapshot) Verify(s SnapshotSegment) *segment.Verifier {
	v := s.Verify(segment.Expected{End: s.End, Sparse: snap.Gaps, EpochAt: s.file.source.log.certainEpochAt})
	if s.Skipped > 0 {
		v.MoveTo(s.Skipped, s.afterSkipped)
	}
	return v
}

// HoldsDeleted reports whether a segment of the snapshot has left its log, or the log was closed. Unlike the other methods, it
// may run concurrently with Release.
func (snap *Snapshot) HoldsDeleted() bool {
	return slices.ContainsFunc(snap.Segments, func(s SnapshotSegment) bool {
		source := s.file.source
		source.mu.Lock()
		defer source.mu.Unlock()
		return source.gone
	})
}

// HeldBytes returns the size of the deleted segments whose space snapshots still keep.
func (d *Directory) HeldBytes() (bytes int64) {
	counted := map[*logSegment]bool{}
	for _, source := range d.snapshotFiles.Range {
		s := source.(*logSegment)
		s.mu.Lock()
		if s.gone && !counted[s] {
			bytes, counted[s] = bytes+s.size, true
		}
		s.mu.Unlock()
	}
	return bytes
}

// Release drops the snapshot's references to its files. No read may be in progress, and later reads of the
// files return ErrClosed.
func (snap *Snapshot) Release() {
	for _, s := range snap.Segments {
		if f := s.file; f.handle != nil {
			f.handle.release()
			f.handle = nil
			f.source.log.dir.snapshotFiles.Delete(f)
		}
	}
}

// snapshotFile reads a segment file for a Snapshot. Its reads fail once the snapshot is released, or once the
// log is truncated or fails, because a truncation or a recovery may change the file in place.
type snapshotFile struct {
	source      *logSegment
	handle      *handle
	truncations uint64
}

// ReadAt implements io.ReaderAt.
func (f *snapshotFile) ReadAt(p []byte, pos int64) (int, error) {
	if f.handle == nil {
		return 0, ErrClosed
	}
	n, err := f.handle.ReadAt(p, pos)
	l := f.source.log
	// The failure and the truncation count are set before a file changes, so they are checked after the read.
	if failure := l.health.failure.Load(); failure != nil {
		return 0, failure
	}
	if l.tail.truncations.Load() != f.truncations {
		return 0, ErrTruncating
	}
	return n, err
}

// CompactedBeyond reports whether compaction, here or on an earlier leader, may have removed records below an offset
// because of records at or above it. A truncation to that offset does not bring them back.
func (l *Log) CompactedBeyond(offset int64) bool {
	point := l.cleaning.point.Load()
	return offset < l.CompactionReach() || point >= 0 && offset < max(point, l.RetentionBound())
}
