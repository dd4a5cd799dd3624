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
	return ReadLayouts(fsys, filepath.Join(logDir, "..")).read(filepath.Base(absolute), logDir)
}

// Layouts has the checkpoint files of a data directory, from which the layouts of all its logs follow.
type Layouts struct {
	fs           vfs.FS
	dir          string
	points       map[string]checkpointEntry
	cleanPoints  map[string]int64
	importedEnds map[string]int64
	sparse       bool // a corrupt or lost file leaves open which logs have offset gaps
	kafka        bool
}

// ReadLayouts reads the checkpoint files of a data directory.
func ReadLayouts(fsys vfs.FS, dir string) *Layouts {
	all := &Layouts{fs: fsys, dir: dir, kafka: datadir.IsKafka(fsys, dir)}
	if points, err := loadCheckpoint(fsys, dir); err == nil && points != nil {
		all.points = points.entries
	}
	offsets := func(name string) map[string]int64 {
		p, err := vfs.ReadFile(fsys, filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		offsets, err := decodeOffsets(p)
		all.sparse = all.sparse || err != nil
		return offsets
	}
	all.cleanPoints = offsets(cleanPointsName)
	all.importedEnds = offsets(importedEndsName)
	lost, err := lacksImportedEnds(fsys, dir)
	all.sparse = all.sparse || lost || err != nil
	return all
}

func (all *Layouts) read(name, logDir string) (y *Layout, err error) {
	y = &Layout{importedEnd: all.importedEnds[name], kafka: all.kafka}
	y.entry, y.known = all.points[name]
	_, cleaned := all.cleanPoints[name]
	y.sparse = all.sparse || cleaned || y.entry.cleaned || !y.known
	if p, err := vfs.ReadFile(all.fs, filepath.Join(logDir, epochsName)); err == nil {
		y.epochs, _ = decodeEpochs(p)
	}
	if e := &y.entry; e.epochs != 0 && e.epochs != sumEpochs(y.epochs, e.logStart(), e.point.offset) {
		y.epochs = nil
	}
	y.files, err = listSegments(all.fs, logDir)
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
	return y.verifyBetween(record.NoLeaderEpoch, nil, r, intact, corrupt)
}

// verifyBetween is Verify with the leader epochs of the batches before and after the segment.
func (y *Layout) verifyBetween(previous int32, following []int32, r segment.Reader, intact func(record.Batch), corrupt func(*segment.RangeError)) error {
	end := int64(segment.NoEnd)
	if i, _ := slices.BinarySearchFunc(y.files, r.Base+1, segmentFiles.compareBase); i < len(y.files) && !y.kafka {
		end = y.files[i].base
	}
	v := r.Verify(segment.Expected{End: end, Sparse: y.sparse || r.Base < y.importedEnd, EpochAt: y.epochAt})
	defer v.Close()
	v.FollowEpoch(previous)
	v.PrecedeEpochs(following)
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
