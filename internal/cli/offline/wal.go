package offline

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// wal prints the entries of a data directory's write-ahead log that end above an offset.
func (d *dump) wal(dir string, from int64) error {
	path := filepath.Join(dir, wal.FileName)
	stopped := d.show(item{kind: "wal", fields: []field{{"file", path}}})
	err := wal.Salvage(d.fs, dir, func(frame int64, e *wal.Entry) {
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

// repairWAL reports a corrupt write-ahead log and its effect on each partition, and returns the number of lines
// shown. With accept it replays or salvages the WAL, which would otherwise undo repairs.
func repairWAL(d *dump, fsys vfs.FS, dir string, all, accept bool, prepareLoss func(topic string) error) (shown int, err error) {
	salvage, err := storage.PlanWALSalvage(fsys, dir)
	if err == nil && salvage == nil && accept {
		err = storage.ReplayWAL(fsys, dir)
	}
	switch {
	case err != nil:
		return 0, fmt.Errorf("cannot recover the write-ahead log: %w", err)
	case salvage == nil:
		return 0, nil
	case !all:
		return 0, fmt.Errorf("%w; run repair-log without partition names first", salvage.Cause)
	}
	for _, l := range salvage.Logs {
		if l.Loss() == "" {
			continue
		}
		if err := prepareLoss(l.ID.Topic); err != nil {
			return 0, err
		}
	}
	file := item{kind: "damaged", name: wal.FileName, fields: []field{{"file", wal.FileName}, {"reason", salvage.Cause.Error()}}}
	if accept {
		keptAs, err := salvage.Apply(fsys, dir)
		if err != nil {
			return 0, fmt.Errorf("cannot recover the write-ahead log: %w", err)
		}
		file.kind, file.fields = "repaired", append(file.fields, field{"keptAs", keptAs})
	}
	err = d.show(file)
	for _, l := range salvage.Logs {
		err = cmp.Or(err, d.show(item{kind: "salvage", name: l.ID.String(), indent: "  ", fields: []field{
			{"partition", l.ID.String()}, {"restoredRecords", l.Restored}, {"endOffset", l.End}, {"lost", cmp.Or(l.Loss(), "none")},
		}}))
	}
	return 1 + len(salvage.Logs), err
}
