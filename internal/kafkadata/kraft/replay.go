package kraft

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Log is a replayed metadata log.
type Log struct {
	Image    *Image
	Snapshot Position // where the replay started; zero without a snapshot
	End      Position // after the last intact batch
	Millis   int64    // the time of that batch, or 0 if the snapshot is all there is

	// The image omits the following data.
	IncompleteSnapshots []error // for each newer snapshot, why it is unusable
	TornBytes           int64   // after the last intact batch
	UnfinishedRecords   int     // in a transaction that is open at the end
}

// Replay applies the newest complete snapshot and all later records. The result is what the log's node would
// commit if it were elected, so it can include records that the quorum had not committed.
//
// It omits a torn last batch, and unfinished and aborted transactions. Any other missing data is ErrIncomplete.
// The files may be in any order, and only segments and snapshots are read.
func Replay(files []File) (*Log, error) {
	snapshots, segments := map[Position]File{}, map[int64]File{}
	for _, f := range files {
		if end, ok := ParseSnapshotName(f.Name); ok {
			snapshots[end] = f
		} else if base, ok := parseSegmentName(f.Name); ok {
			segments[base] = f
		}
	}
	r := replayer{Log: &Log{Image: NewImage()}}
	if err := r.loadSnapshot(snapshots); err != nil {
		return nil, err
	}
	if err := cmp.Or(r.segments(segments), r.checkReaches(snapshots)); err != nil {
		if errors.Is(err, ErrIncomplete) {
			err = errors.Join(append(r.IncompleteSnapshots, err)...)
		}
		return nil, err
	}
	r.UnfinishedRecords = len(r.pending)
	return r.Log, nil
}

type replayer struct {
	*Log
	inTransaction bool
	pending       []Record
}

func newestFirst(a, b Position) int { return b.Compare(a) }

func (r *replayer) loadSnapshot(snapshots map[Position]File) error {
	for end, f := range sorted(snapshots, newestFirst) {
		image, err := ReadSnapshot(f)
		switch {
		case errors.Is(err, ErrIncomplete):
			r.IncompleteSnapshots = append(r.IncompleteSnapshots, fmt.Errorf("%s: %w", f.Name, err))
			continue
		case err != nil:
			return fmt.Errorf("%s: %w", f.Name, err)
		case end.Offset == 0:
			// kafka-storage wrote this snapshot. Its metadata records apply only if the first leader appends them.
			r.Image.KRaftVersion, r.Image.Voters = image.KRaftVersion, image.Voters
		default:
			r.Image, r.Snapshot, r.End = image, end, end
		}
		return nil
	}
	return nil
}

// checkReaches verifies that the log has replaced every incomplete snapshot, since each held committed records.
func (r *replayer) checkReaches(snapshots map[Position]File) error {
	for end, f := range sorted(snapshots, newestFirst) {
		if r.End.Offset < end.Offset || r.End.Epoch < end.Epoch {
			return fmt.Errorf("%w: the log ends at offset %d in epoch %d, before %s", ErrIncomplete, r.End.Offset, r.End.Epoch, f.Name)
		}
	}
	return nil
}

func (r *replayer) segments(files map[int64]File) error {
	bases := slices.Sorted(maps.Keys(files))
	for i, base := range bases {
		last := i == len(bases)-1
		if !last && bases[i+1] <= r.Snapshot.Offset {
			continue
		}
		if err := r.segment(files[base], base, last); err != nil {
			return fmt.Errorf("%s: %w", files[base].Name, err)
		}
	}
	return nil
}

func (r *replayer) segment(f File, base int64, last bool) error {
	if f.Size == 0 && base > r.End.Offset {
		return r.missingBefore(base)
	}
	s := segment.NewScanner(f.Data, 0, f.Size, segment.Checksums)
	defer s.Close()
	for next := base; ; {
		b, err := nextBatch(s)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case segment.IsCorrupt(err):
			pos, offset, followed := segment.Resync(f.Data, s.Pos+1, f.Size, next)
			if followed && offset <= r.Snapshot.Offset { // the snapshot replaces the corrupt batches
				s.Pos, next = pos, offset
				continue
			}
			if followed || !last || next > r.End.Offset {
				return fmt.Errorf("%w: position %d: %w", ErrIncomplete, s.Pos, err)
			}
			r.TornBytes = s.Remaining()
			return nil
		case err != nil:
			return err
		case b.BaseOffset() != next: // the CRC does not cover it
			return fmt.Errorf("%w: a batch starts at offset %d, expected %d", ErrIncomplete, b.BaseOffset(), next)
		}
		if err := r.batch(b); err != nil {
			return err
		}
		next = b.LastOffset() + 1
	}
}

func (r *replayer) missingBefore(offset int64) error {
	return fmt.Errorf("%w: offsets %d to %d are missing", ErrIncomplete, r.End.Offset, offset-1)
}

func (r *replayer) batch(b record.Batch) error {
	end := Position{b.LastOffset() + 1, b.LeaderEpoch()}
	switch started := r.End != r.Snapshot; {
	case !started && end.Offset <= r.Snapshot.Offset:
		return nil
	case !started && end.Epoch < r.Snapshot.Epoch:
		return nil // a follower fetched the snapshot, and stopped before it truncated its divergent log
	case b.BaseOffset() > r.End.Offset:
		return r.missingBefore(b.BaseOffset())
	case started && (b.BaseOffset() < r.End.Offset || end.Epoch < r.End.Epoch):
		return fmt.Errorf("%w: offset %d in epoch %d follows offset %d in epoch %d",
			ErrInconsistent, b.BaseOffset(), end.Epoch, r.End.Offset-1, r.End.Epoch)
	case started && end.Epoch > r.End.Epoch && !b.IsControl():
		// The CRC does not cover the epoch. A raised one in the last batch would make an outdated copy the newest.
		return fmt.Errorf("%w: epoch %d starts at offset %d without a leader change", ErrInconsistent, end.Epoch, b.BaseOffset())
	}
	r.End, r.Millis = end, b.MaxTimestamp()
	return eachRecord(b, r.Snapshot.Offset, r.apply) // a snapshot can end inside a batch
}

// apply holds back the records of a transaction until it ends. Control records are never part of one.
func (r *replayer) apply(next Record) error {
	if _, begins := next.Data.(BeginTransaction); begins && !r.inTransaction {
		r.inTransaction = true
		return nil
	}
	if !r.inTransaction || next.IsControl() {
		return r.Image.Apply(next)
	}
	switch next.Data.(type) {
	case BeginTransaction:
		return fmt.Errorf("%w: a transaction starts inside another", ErrInconsistent)
	case EndTransaction:
		for _, pending := range r.pending {
			if err := r.Image.Apply(pending); err != nil {
				return err
			}
		}
		r.inTransaction, r.pending = false, nil
	case AbortTransaction:
		r.inTransaction, r.pending = false, nil
	default:
		r.pending = append(r.pending, next)
	}
	return nil
}
