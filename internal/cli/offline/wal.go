package offline

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// wal prints the entries of a data directory's write-ahead log that end above an offset.
func (d *dump) wal(dir string, from int64) error {
	path := filepath.Join(dir, wal.FileName)
	if _, err := d.fs.Stat(filepath.Join(dir, wal.CheckpointName)); err != nil {
		return fmt.Errorf("cannot read %s without its checkpoint file: %w", path, err)
	}
	stopped := d.show(item{kind: "wal", fields: []field{{"file", path}}})
	err := wal.Scan(d.fs, dir, func(frame int64, e *wal.Entry) {
		if stopped = cmp.Or(stopped, d.interrupted()); stopped != nil || e.End <= from {
			return
		}
		stopped = d.show(item{kind: "entry", name: e.String(), indent: "  ", fields: []field{
			{"frame", frame}, {"partition", e.String()}, {"segment", e.Segment}, {"position", e.Position}, {"bytes", len(e.Data)}, {"endOffset", e.End},
		}})
	})
	if stopped == nil && err != nil {
		return d.problem(path, err)
	}
	return stopped
}

// pendingInWAL prints a notice if the write-ahead log has records that a partition's segments lack.
func (d *dump) pendingInWAL(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	dir, name := filepath.Split(path)
	var segment, size, end int64
	// An error concerns the WAL, not the partition, and is normal while a node is writing.
	_ = wal.Scan(d.fs, dir, func(_ int64, e *wal.Entry) {
		if e.String() == name {
			segment, size, end = e.Segment, e.Position+int64(len(e.Data)), e.End
		}
	})
	if info, err := d.fs.Stat(filepath.Join(path, fmt.Sprintf("%020d.log", segment))); err == nil && info.Size < size {
		return d.show(item{kind: "pending", fields: []field{{"endOffset", end}, {"note", "the next start restores the last records from " + wal.FileName}}})
	}
	return nil
}

// repairWAL reports a corrupt write-ahead log, and returns the number of lines shown. With accept it replays the WAL,
// which would otherwise undo repairs. A corrupt WAL concerns every partition, so its loss must be accepted for all.
func repairWAL(d *dump, fsys vfs.FS, dir string, all, accept bool) (shown int, err error) {
	corrupt := wal.Scan(fsys, dir, func(int64, *wal.Entry) {})
	if corrupt != nil && !errors.Is(corrupt, wal.ErrCorrupt) {
		return 0, corrupt
	}
	if corrupt != nil && !all {
		return 0, fmt.Errorf("%w; run repair-log without partition names first", corrupt)
	}
	kind := "damaged"
	if accept {
		kind = "repaired"
		if err := storage.ReplayWAL(fsys, dir); err != nil {
			return 0, fmt.Errorf("cannot replay the write-ahead log: %w", err)
		}
	}
	if corrupt == nil {
		return 0, nil
	}
	return 1, d.show(item{kind: kind, name: wal.FileName, fields: []field{{"file", wal.FileName}, {"reason", corrupt.Error()}}})
}
