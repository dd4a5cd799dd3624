package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// cutSuffix is the suffix of a file with the bytes that CorruptLog.Repair has removed at the offset in its
// name. An empty one has the last offset of missing first segments.
const cutSuffix = ".cut"

// CorruptLog describes a corrupt log of a stopped node.
type CorruptLog struct {
	ID         LogID
	Start, End int64                // the intact offsets, from the local start to the first defect in a segment file
	Ranges     []segment.RangeError // the lost offsets
	Lost       int64                // the greater of End and the end of the last lost range
	OpenEnd    bool                 // offsets from Lost on may be lost too
	Bytes      int64                // the total size of the corrupt byte ranges
	Unreadable int64                // the part of Bytes that the disk fails to read, which Repair cannot save
	Intact     int64                // the number of intact records after End
	Reason     error

	layout  *Layout
	edits   map[int64][]edit // by the base offset of their segment
	epochs  []Epoch
	markers *lostMarkers
	next    int64 // the end of the log after the repair
}

// edit replaces the bytes of a corrupt range. If with is nil, the bytes are only removed.
type edit struct {
	*segment.RangeError
	with []byte
	lost *lostRange // if set, it determines with after the scan
}

// FindCorruptLogs returns the corrupt or incomplete logs of a data directory that no process uses. It changes
// nothing. Of the logs in the recovery-point file, it verifies those that are listed in names, or are marked as
// corrupt or incomplete. If that file is missing or corrupt, it verifies all partition logs.
func FindCorruptLogs(fsys vfs.FS, dir string, names ...string) ([]*CorruptLog, error) {
	points, err := loadCheckpoint(fsys, dir)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return nil, err
	}
	entries := map[string]checkpointEntry{}
	if points != nil {
		maps.Copy(entries, points.entries)
		maps.DeleteFunc(entries, func(name string, e checkpointEntry) bool {
			return !slices.Contains(names, name) && !e.corrupt && checkComplete(fsys, filepath.Join(dir, name)) == nil
		})
	} else if err := allLogs(fsys, dir, entries); err != nil {
		return nil, err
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
	var found []*CorruptLog
	layouts := ReadLayouts(fsys, dir)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		e := entries[name]
		e.id = points.identify(fsys, dir, e.id)
		d := &CorruptLog{ID: e.id, Start: e.start, edits: map[int64][]edit{}}
		tail := readMissingTail(fsys, filepath.Join(dir, name))
		if err := d.scan(layouts, filepath.Join(dir, name), max(e.point.offset, flushed.previous[e.id.flushedKey()].offset, tail.End)); err != nil {
			return nil, fmt.Errorf("read log %s: %w", name, err)
		}
		d.OpenEnd = tail.Open
		if tail.Open {
			d.Lost = max(d.Lost, d.next)
		}
		if d.Reason = cmp.Or(checkComplete(fsys, filepath.Join(dir, name)), d.Reason); d.Reason != nil {
			found = append(found, d)
		}
	}
	return found, nil
}

// allLogs adds an entry to entries for each partition log in a data directory. Only the topic and the partition
// of the entries are set.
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

// scan verifies the log in dir, and records its defects and the edits that repair them. Offsets between the end
// of the log and flushed count as lost.
func (d *CorruptLog) scan(layouts *Layouts, dir string, flushed int64) (err error) {
	d.layout, err = layouts.read(d.ID.String(), dir)
	if err != nil {
		return err
	}
	d.next, d.epochs = d.Start, cutEpochs(d.layout.epochs, d.layout.entry.point.offset)
	if head := d.layout.MissingHead(); head != nil {
		d.lose(*head)
	}
	if files := d.layout.files; len(files) > 0 {
		d.Start, d.next = max(d.Start, files[0].base), files[0].base
	}
	d.End, d.markers = d.next, newLostMarkers(layouts.fs, dir)
	for _, s := range d.layout.files {
		if err := d.scanSegment(layouts.fs, dir, s); err != nil {
			return err
		}
	}
	for _, edits := range d.edits {
		for i, e := range edits {
			if e.lost != nil {
				edits[i].with = d.replacement(e.lost)
			}
		}
	}
	d.lose(segment.RangeError{From: d.next, To: flushed, Err: fmt.Errorf("they had been flushed, but the log ends at offset %d", d.next)})
	d.Lost = max(d.Lost, d.End)
	return nil
}

func (d *CorruptLog) lose(r segment.RangeError) {
	r.From = max(r.From, d.Start)
	if r.From < r.To {
		d.Ranges, d.Lost, d.Reason = append(d.Ranges, r), r.To, cmp.Or[error](d.Reason, &r)
	}
}

func (d *CorruptLog) scanSegment(fsys vfs.FS, dir string, s segmentFiles) error {
	f, err := fsys.Open(filepath.Join(dir, s.name()))
	if err != nil {
		return err
	}
	defer f.Close()
	r, last := segment.Reader{Base: s.base, File: f, Size: s.size}, s == d.layout.files[len(d.layout.files)-1]
	d.markers.startSegment(fsys, dir, s.base)
	intact := func(h record.Batch) {
		d.markers.observe(h)
		d.next = h.LastOffset() + 1
		if len(d.edits) == 0 {
			d.End = d.next
		} else {
			d.Intact += int64(h.Count())
		}
		if h.LeaderEpoch() > epochAt(d.epochs, math.MaxInt64) {
			d.epochs = addEpoch(d.epochs, h.LeaderEpoch(), h.BaseOffset())
		}
	}
	var following []int32
	if i, _ := slices.BinarySearchFunc(d.layout.files, s.base, segmentFiles.compareBase); !last {
		following = leadingEpochs(fsys, filepath.Join(dir, d.layout.files[i+1].name()))
	}
	return d.layout.verifyBetween(epochAt(d.epochs, s.base-1), following, r, intact, func(bad *segment.RangeError) {
		d.Reason = cmp.Or(d.Reason, fmt.Errorf("%s, position %d: %w", s.name(), bad.Pos, bad.Err))
		d.Bytes += bad.EndPos - bad.Pos
		if errors.Is(bad.Err, syscall.EIO) {
			d.Unreadable += bad.EndPos - bad.Pos
		}
		e := edit{RangeError: bad, with: r.Reframe(bad, epochAt(d.epochs, bad.To-1))}
		switch {
		case e.with != nil:
			defer intact(e.with)
		case !last || bad.EndPos < s.size: // a range at the very end of the log is cut off instead, and gets no placeholders
			e.lost, d.next = d.markers.lose(bad.From, bad.To), bad.To
			d.lose(*bad)
		}
		d.edits[s.base] = append(d.edits[s.base], e)
	})
}

// replacement returns the batches for a lost range: its known markers, and placeholders between them.
func (d *CorruptLog) replacement(lost *lostRange) (p []byte) {
	from := lost.from
	for _, marker := range lost.batches(d.epochs) {
		p = append(append(p, d.placeholders(from, marker.BaseOffset())...), marker...)
		from = marker.BaseOffset() + 1
	}
	return append(p, d.placeholders(from, lost.to)...)
}

// placeholders returns empty batches that occupy a range, one for each leader epoch.
func (d *CorruptLog) placeholders(from, to int64) (p []byte) {
	for _, e := range append(cutEpochs(d.epochs, to), Epoch{Start: to}) {
		if e.Start > from {
			p = append(p, record.Empty(from, e.Start-1, max(0, epochAt(d.epochs, from)))...)
			from = e.Start
		}
	}
	return p
}

// Repair accepts the loss of d.Ranges, and keeps every intact record at its offset. Empty batches replace the
// lost offsets, with two exceptions: if the first segments are missing, the log starts later, and a range at
// the end of the log is cut off. A batch whose defect lies outside its CRC is corrected where possible. The
// corrupt bytes, if readable, are saved in .cut files in the log's directory. See also lostMarkers.
//
// After a failure, FindCorruptLogs and Repair can be repeated. ReplayWAL must precede both.
func (d *CorruptLog) Repair(fsys vfs.FS, dir string) error {
	at := filepath.Join(dir, d.ID.String())
	if d.layout.MissingHead() != nil {
		if err := vfs.ReplaceFileDurable(fsys, filepath.Join(at, offsetName(d.Start-1, cutSuffix)), nil); err != nil {
			return err
		}
	}
	if err := d.changeEntry(fsys, dir, func(e *checkpointEntry) { e.corrupt = true; d.lowerPoint(e) }); err != nil {
		return err
	}
	for _, s := range d.layout.files {
		if edits := d.edits[s.base]; len(edits) > 0 {
			if err := editSegment(fsys, at, s, edits); err != nil {
				return fmt.Errorf("rewrite %s: %w", s.name(), err)
			}
		}
	}
	if err := datadir.AcceptLoss(fsys, dir, datadir.LogEnd{TopicID: d.ID.TopicID, Partition: d.ID.Partition, Offset: d.Lost, Epoch: -1}); err != nil {
		return err
	}
	if err := d.forgetFlushed(fsys, dir); err != nil {
		return err
	}
	if err := clearIncomplete(fsys, at); err != nil {
		return err
	}
	// Mark the log as failed instead of corrupt, so that the next start recovers it as after a crash.
	return d.changeEntry(fsys, dir, func(e *checkpointEntry) { e.corrupt, e.failed = false, true })
}

// StartsAtAcceptedLoss reports whether CorruptLog.Repair has set the local start, because the first segments were missing.
func (l *Log) StartsAtAcceptedLoss() (bool, error) {
	return vfs.Exists(l.dir.fs, l.file(offsetName(l.LocalStart()-1, cutSuffix)))
}

// changeEntry durably changes the log's entry in the recovery-point file. It does nothing if that file is
// missing or corrupt.
func (d *CorruptLog) changeEntry(fsys vfs.FS, dir string, change func(*checkpointEntry)) error {
	points, err := loadCheckpoint(fsys, dir)
	if err == nil && points == nil || errors.Is(err, ErrCorrupt) {
		return nil // the next start reads the whole log
	}
	if err != nil {
		return err
	}
	e := points.entries[d.ID.String()]
	change(&e)
	points.entries[d.ID.String()] = e
	return vfs.ReplaceFileDurable(fsys, filepath.Join(dir, checkpointName), points.encode(slices.Sorted(maps.Keys(points.entries))))
}

// lowerPoint moves the recovery point to the start of a segment, because the repair changes byte positions
// within segments. It also sets the entry's start to d.Start.
func (d *CorruptLog) lowerPoint(e *checkpointEntry) {
	first, base := d.Start, d.Start
	for i, s := range d.layout.files {
		if i == 0 {
			first = s.base
		}
		if i == 0 || s.base <= e.point.base {
			base = s.base
		}
	}
	e.start, e.point, e.nOffset, e.nTime = d.Start, point{offset: base, base: base}, 0, 0
	// Reset the offset at which the producer state is known, because the stored one may come from a recovery
	// that had not read the producers' batches.
	e.producers, e.snapshot = first, false
}

// editSegment durably applies the edits to a segment, and removes its offset and time indexes. It first saves
// the corrupt bytes in .cut files, unless reading them has failed with an I/O error.
func editSegment(fsys vfs.FS, dir string, s segmentFiles, edits []edit) error {
	name := filepath.Join(dir, s.name())
	f, err := fsys.OpenReadWrite(name)
	if err != nil {
		return err
	}
	defer f.Close()
	var parts []io.Reader
	pos := int64(0)
	for _, e := range edits {
		parts, pos = append(parts, io.NewSectionReader(f, pos, e.Pos-pos), bytes.NewReader(e.with)), e.EndPos
		if e.Pos == e.EndPos || errors.Is(e.Err, syscall.EIO) {
			continue
		}
		cut, err := freeName(fsys, dir, e.From)
		if err == nil {
			err = writeFile(fsys, cut, io.NewSectionReader(f, e.Pos, e.EndPos-e.Pos))
		}
		if err != nil {
			return err
		}
	}
	if err := removeFiles(fsys, dir, offsetName(s.base, indexSuffix), offsetName(s.base, timeIndexSuffix), s.name()+tmpSuffix); err != nil {
		return err
	}
	info, err := fsys.Stat(name)
	if err != nil {
		return err
	}
	if e := edits[0]; e.with == nil && !info.Shared { // only the end is cut off, which needs no space for a copy
		return cmp.Or(f.Truncate(e.Pos), f.Datasync())
	}
	if err := writeFile(fsys, name+tmpSuffix, io.MultiReader(append(parts, io.NewSectionReader(f, pos, s.size-pos))...)); err != nil {
		return err
	}
	return cmp.Or(fsys.Rename(name+tmpSuffix, name), fsys.SyncDir(dir))
}

// freeName returns an unused path in the directory at, for a .cut file with the bytes removed at offset.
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

// forgetFlushed durably resets the log's stored flushed offset to 0, so that recovery accepts a shorter log.
func (d *CorruptLog) forgetFlushed(fsys vfs.FS, dir string) error {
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

// writeFile creates a file, writes content to it, and syncs it. If a step after the creation fails, it removes
// the file.
func writeFile(fsys vfs.FS, name string, content io.Reader) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.NewOffsetWriter(f, 0), content); err == nil {
		err = f.Datasync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, fsys.Remove(name))
	}
	return nil
}

// removeFiles removes those of the files that exist, and syncs their directory.
func removeFiles(fsys vfs.FS, dir string, names ...string) error {
	for _, name := range names {
		if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fsys.SyncDir(dir)
}
