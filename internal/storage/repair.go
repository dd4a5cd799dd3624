package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// cutSuffix is the suffix of a file that holds what a repair has cut off: the bytes of a segment from the offset in the name
// on.
const cutSuffix = ".cut"

// Damage is a log that is offline because it is damaged, with the records that a repair would cut off.
type Damage struct {
	ID         LogID
	Start, End int64 // the records that stay
	Lost       int64 // the records from End up to here had been flushed, or are still there: a repair cuts them off
	Bytes      int64 // the size of the part that is cut off, and kept beside the log
	Intact     int64 // how many of its records could still be read
	Reason     error

	files []segmentFiles
	bad   int // the index in files of the damaged segment; len(files) if only the end is missing
	pos   int64
	holes point // below it compaction may have left holes
	leaps bool  // and above it, inside a segment
}

// FindDamage looks for the damaged logs of a data directory that no process uses: the logs that the last run has found damaged,
// or all logs if the recovery points are lost. It changes nothing.
func FindDamage(fsys vfs.FS, dir string) ([]*Damage, error) {
	points, err := loadCheckpoint(fsys, dir)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return nil, err
	}
	entries := map[string]checkpointEntry{}
	if points != nil {
		maps.Copy(entries, points.entries)
		maps.DeleteFunc(entries, func(name string, e checkpointEntry) bool {
			return !e.corrupt && checkComplete(fsys, filepath.Join(dir, name)) == nil
		})
	} else if err := allLogs(fsys, dir, entries); err != nil {
		return nil, err
	}
	cleaned := map[string]int64{}
	if p, err := vfs.ReadFile(fsys, filepath.Join(dir, cleanPointsName)); err == nil {
		cleaned, _ = decodeOffsets(p)
	}
	flushed := &flushedOffsets{}
	if there, err := vfs.Exists(fsys, filepath.Join(dir, flushedName)); err != nil {
		return nil, err
	} else if there {
		if flushed, err = openFlushed(fsys, dir); err != nil {
			return nil, err
		}
		defer flushed.close()
	}
	var found []*Damage
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		e := entries[name]
		e.id = points.identify(fsys, dir, e.id)
		d := &Damage{ID: e.id, Start: e.start, Lost: max(e.point.offset, flushed.previous[e.id.flushedKey()].offset), holes: e.point}
		if _, d.leaps = cleaned[name]; d.leaps && points == nil {
			d.holes.base = math.MaxInt64
		}
		if err := d.scan(fsys, filepath.Join(dir, name), points != nil); err != nil {
			return nil, fmt.Errorf("read log %s: %w", name, err)
		}
		if d.Reason = cmp.Or(checkComplete(fsys, filepath.Join(dir, name)), d.Reason); d.Reason != nil {
			found = append(found, d)
		}
	}
	return found, nil
}

// allLogs adds the logs of a directory that has no recovery points.
func allLogs(fsys vfs.FS, dir string, entries map[string]checkpointEntry) error {
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range infos {
		topic, partition, ok := datadir.ParseLogName(info.Name)
		if !ok || !info.IsDir || topic == "__raft_metadata" {
			continue
		}
		entries[info.Name] = checkpointEntry{id: LogID{Topic: topic, Partition: partition}}
	}
	return nil
}

// scan reads the log up to the first damaged place, and counts the intact records behind it. known says that the start of the
// log is known.
func (d *Damage) scan(fsys vfs.FS, dir string, known bool) error {
	infos, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, info := range infos {
		if base, ok := parseOffsetName(info.Name, logSuffix); ok {
			d.files = append(d.files, segmentFiles{base: base, size: info.Size})
		}
	}
	slices.SortFunc(d.files, func(a, b segmentFiles) int { return cmp.Compare(a.base, b.base) })
	d.End, d.bad = d.Start, len(d.files)
	if len(d.files) > 0 {
		d.End = d.files[0].base
		if known && d.Start < d.End {
			d.Reason = fmt.Errorf("the records from offset %d to %d are missing", d.Start, d.End)
		}
		d.Start = max(d.Start, d.End)
	}
	for i, s := range d.files {
		if d.intact() && s.base != d.End && (s.base < d.End || s.base > d.holes.base) {
			d.damaged(i, 0, fmt.Errorf("%s starts at offset %d, but the previous segment ends at %d", s.name(), s.base, d.End))
		}
		if err := d.scanSegment(fsys, filepath.Join(dir, s.name()), i); err != nil {
			return err
		}
	}
	if d.intact() && max(d.End, d.Start) < d.Lost {
		d.Reason = cmp.Or(d.Reason, fmt.Errorf("records up to offset %d had been flushed, but the log ends at %d", d.Lost, d.End))
	}
	return nil
}

// intact reports whether no damage has been found so far.
func (d *Damage) intact() bool { return d.bad == len(d.files) }

func (d *Damage) damaged(i int, pos int64, why error) {
	d.bad, d.pos, d.Reason = i, pos, cmp.Or(d.Reason, why)
}

// scanSegment reads a segment.
func (d *Damage) scanSegment(fsys vfs.FS, path string, i int) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	s := d.files[i]
	pos := int64(0)
	if d.intact() {
		w := segment.NewScanner(f, 0, s.size, segment.Checksums)
		defer w.Close()
		for {
			b, err := w.Next()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err == nil {
				mayLeap := d.leaps || s.base < d.holes.base || s.base == d.holes.base && b.Pos < d.holes.pos
				if base := b.Header.BaseOffset(); base != d.End && (base < d.End || !mayLeap) {
					w.Pos, err = b.Pos, fmt.Errorf("%w: base offset %d, expected %d", record.ErrCorrupt, base, d.End)
				}
			}
			if err != nil && !segment.IsCorrupt(err) {
				return err
			}
			if err != nil {
				pos = w.Pos
				d.damaged(i, pos, fmt.Errorf("%s, position %d: %w", s.name(), pos, err))
				break
			}
			d.End = b.NextOffset()
		}
	}
	d.Bytes += s.size - pos
	d.count(f, pos, s.size)
	return nil
}

// count counts the intact records from pos on.
func (d *Damage) count(f io.ReaderAt, pos, size int64) {
	for pos < size {
		w := segment.NewScanner(f, pos, size, segment.Checksums)
		b, err := w.Next()
		w.Close()
		if err == nil {
			d.Intact += int64(b.Header.Count())
			d.Lost = max(d.Lost, b.NextOffset())
			pos = b.End()
			continue
		}
		at, _, ok := segment.Resync(f, pos+1, size, d.End)
		if !ok {
			return
		}
		pos = at
	}
}

// Repair cuts off the log from the damage on, and keeps that part in files beside the log. The next start opens the log. If
// Repair fails the log is as damaged as before, and can be repaired again. ReplayWAL must precede FindDamage and Repair.
func (d *Damage) Repair(fsys vfs.FS, dir string) error {
	at := filepath.Join(dir, d.ID.String())
	for i := len(d.files) - 1; i >= d.bad; i-- { // the newest first: what is left is a prefix
		name, offset, move := filepath.Join(at, d.files[i].name()), d.files[i].base, fsys.Rename
		if i == d.bad && d.pos > 0 {
			offset, move = d.End, func(from, to string) error { return cutTail(fsys, from, to, d.pos) }
		}
		to, err := freeName(fsys, at, offset)
		if err == nil {
			err = move(name, to)
		}
		if err != nil {
			return fmt.Errorf("truncate %s: %w", name, err)
		}
	}
	if err := fsys.SyncDir(at); err != nil {
		return err
	}
	if err := d.forgetFlushed(fsys, dir); err != nil {
		return err
	}
	if err := clearIncomplete(fsys, at); err != nil {
		return err
	}
	points, err := loadCheckpoint(fsys, dir)
	if points == nil || errors.Is(err, ErrCorrupt) {
		return nil // the next start reads all of the log
	}
	if err != nil {
		return err
	}
	e := points.entries[d.ID.String()]
	d.accept(&e)
	points.entries[d.ID.String()] = e
	return vfs.ReplaceFileDurable(fsys, filepath.Join(dir, checkpointName), points.encode(slices.Sorted(maps.Keys(points.entries))))
}

// accept changes the log's recovery point so that the next start expects no more than is left. It lowers the point no further
// than that: a scan above it would take the holes of compaction for the end of the log.
func (d *Damage) accept(e *checkpointEntry) {
	e.start, e.corrupt, e.failed = d.Start, false, true // failed: to be opened as after a crash
	left := slices.Clone(d.files[:d.bad])
	if d.pos > 0 {
		left = append(left, segmentFiles{base: d.files[d.bad].base, size: d.pos})
	}
	if len(left) == 0 {
		left = append(left, segmentFiles{base: d.Start})
		d.End = d.Start
	}
	first, last := left[0], left[len(left)-1]
	e.producers, e.snapshot = first.base, false // the offset may be from a start that had not read their records
	switch p := e.point; {
	case p.base < first.base:
		e.point, e.nOffset, e.nTime = point{offset: first.base, base: first.base}, 0, 0
	case p.base > last.base || p.base == last.base && p.pos > last.size:
		e.point, e.nOffset, e.nTime = point{offset: d.End, base: last.base, pos: last.size}, 0, 0
	}
}

// freeName returns an unused name for the part of a log that is cut off from an offset on.
func freeName(fsys vfs.FS, at string, offset int64) (string, error) {
	for i := 0; ; i++ {
		suffix := cutSuffix
		if i > 0 {
			suffix = fmt.Sprintf(".%d%s", i, cutSuffix)
		}
		name := filepath.Join(at, offsetName(offset, suffix))
		if there, err := vfs.Exists(fsys, name); err != nil || !there {
			return name, err
		}
	}
}

// forgetFlushed removes the flushed offset of the log.
func (d *Damage) forgetFlushed(fsys vfs.FS, dir string) error {
	o, err := openFlushed(fsys, dir)
	if err != nil {
		return err
	}
	defer o.close()
	e, ok := o.previous[d.ID.flushedKey()]
	if !ok {
		return nil
	}
	if err := o.writeLocked(e.slot, d.ID.flushedKey(), 0); err != nil {
		return err
	}
	return o.sync()
}

// cutTail moves the content of a file from pos on to another file.
func cutTail(fsys vfs.FS, name, to string, pos int64) error {
	f, err := fsys.OpenReadWrite(name)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	kept, err := fsys.Create(to)
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.NewOffsetWriter(kept, 0), io.NewSectionReader(f, pos, size-pos)); err == nil {
		err = kept.Datasync()
	}
	if err = errors.Join(err, kept.Close()); err == nil {
		err = fsys.SyncDir(filepath.Dir(to))
	}
	if err != nil {
		return errors.Join(err, fsys.Remove(to))
	}
	if err := f.Truncate(pos); err != nil {
		return err
	}
	return f.Datasync()
}
