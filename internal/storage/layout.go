package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Layout is the expected structure of a log, according to its file names, its leader epochs and the checkpoint
// files. It lets commands verify a log without opening its data directory.
type Layout struct {
	files  []segmentFiles
	entry  checkpointEntry
	known  bool // the recovery points have the log
	sparse bool
	epochs []Epoch

	importedEnd int64
	kafka       bool // the log is in a Kafka data directory; Kafka's cleaner may leave gaps between segments
}

// ReadLayout reads the layout of the log in a directory. If the checkpoint files or the leader epochs are
// missing or corrupt, the layout checks less.
func ReadLayout(fsys vfs.FS, logDir string) (*Layout, error) {
	absolute, err := filepath.Abs(logDir) // logDir may be ".", but the log's name is needed
	if err != nil {
		return nil, err
	}
	y, dir, name := &Layout{}, filepath.Join(logDir, ".."), filepath.Base(absolute)
	if points, err := loadCheckpoint(fsys, dir); err == nil && points != nil {
		y.entry, y.known = points.entries[name]
	}
	if p, err := vfs.ReadFile(fsys, filepath.Join(dir, cleanPointsName)); !errors.Is(err, fs.ErrNotExist) {
		cleaned, err := decodeOffsets(p)
		_, listed := cleaned[name]
		y.sparse = listed || err != nil
	}
	if p, err := vfs.ReadFile(fsys, filepath.Join(dir, importedEndsName)); !errors.Is(err, fs.ErrNotExist) {
		ends, err := decodeOffsets(p)
		y.importedEnd, y.sparse = ends[name], y.sparse || err != nil
	}
	y.kafka = datadir.IsKafka(fsys, dir)
	y.sparse = y.sparse || y.entry.cleaned || !y.known
	if p, err := vfs.ReadFile(fsys, filepath.Join(logDir, epochsName)); err == nil {
		y.epochs, _ = decodeEpochs(p)
	}
	if e := &y.entry; e.epochs != 0 && e.epochs != sumEpochs(y.epochs, e.logStart(), e.point.offset) {
		y.epochs = nil
	}
	y.files, err = listSegments(fsys, logDir)
	return y, err
}

// MissingHead returns the offsets that are missing between the local start in the recovery-point file and the
// first segment. It returns nil if none are missing, if that file lacks the log, or if the log has no segments.
func (y *Layout) MissingHead() *segment.RangeError {
	if !y.known || len(y.files) == 0 || y.files[0].base <= y.entry.start {
		return nil
	}
	return &segment.RangeError{From: y.entry.start, To: y.files[0].base, Err: errors.New("the first segment is missing")}
}

func (y *Layout) epochAt(offset int64) int32 {
	if offset < y.entry.start || offset >= y.entry.point.offset {
		return -1 // leader-epoch-checkpoint may lack the epoch of this offset
	}
	return epochAt(y.epochs, offset)
}

// Verify calls intact with the header of each intact batch of a segment, and corrupt with each corrupt or
// missing range. A range whose end is unknown extends to the recovery point, or has To equal to From if it
// starts above that point. Surplus bytes after the last batch are also reported with To equal to From.
func (y *Layout) Verify(r segment.Reader, intact func(record.Batch), corrupt func(*segment.RangeError)) error {
	end := int64(segment.NoEnd)
	if i, _ := slices.BinarySearchFunc(y.files, r.Base+1, segmentFiles.compareBase); i < len(y.files) && !y.kafka {
		end = y.files[i].base
	}
	v := r.Verify(segment.Expected{End: end, Sparse: y.sparse || r.Base < y.importedEnd, EpochAt: y.epochAt})
	defer v.Close()
	for {
		b, err := v.Next()
		bad, isRange := errors.AsType[*segment.RangeError](err)
		switch at := v.Offset(); {
		case err == nil:
			intact(b.Header)
			continue
		case isRange && bad.To != segment.NoEnd:
			corrupt(bad)
			continue
		case isRange:
			bad.To = max(bad.From, y.entry.point.offset)
			corrupt(bad)
		case !errors.Is(err, io.EOF):
			return err
		case v.Pos() < r.Size:
			corrupt(&segment.RangeError{From: at, To: at, Pos: v.Pos(), EndPos: r.Size, Err: errors.New("surplus bytes follow the last batch")})
		case end == segment.NoEnd && max(at, y.entry.start) < y.entry.point.offset:
			corrupt(&segment.RangeError{From: at, To: y.entry.point.offset, Pos: r.Size, EndPos: r.Size, Err: fmt.Errorf("%w %d", segment.ErrMissing, at)})
		}
		return nil
	}
}
