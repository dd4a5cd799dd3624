package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/wal"
)

// WALSalvage is the plan to restore the intact entries of a corrupt write-ahead log.
type WALSalvage struct {
	Cause *wal.CorruptError
	Logs  []*SalvagedLog // the logs that have records to restore or may have lost some, ordered by name
}

// SalvagedLog describes the records that a WALSalvage restores to one log, and the offsets that may be lost.
type SalvagedLog struct {
	ID       LogID
	Restored int64 // how many records only the WAL has
	End      int64 // the offset after the last intact record

	gaps    []string // the lost offset ranges below End
	openEnd bool     // lost entries may have continued the log
	writes  []wal.Entry
}

// Loss describes the offsets that the log lacks or may lack. It is empty if the salvage found no such offsets.
func (l *SalvagedLog) Loss() string {
	var parts []string
	if len(l.gaps) > 0 {
		parts = append(parts, "offsets "+strings.Join(l.gaps, ", "))
	}
	if l.openEnd {
		parts = append(parts, fmt.Sprintf("any records from offset %d on", l.End))
	}
	return strings.Join(parts, " and ")
}

// PlanWALSalvage returns the plan to restore the intact entries of a data directory's WAL, or nil if the WAL is
// not corrupt. It changes nothing.
func PlanWALSalvage(fsys vfs.FS, dir string) (*WALSalvage, error) {
	entries := map[LogID][]salvagedEntry{}
	err := wal.Salvage(fsys, dir, func(frame int64, e *wal.Entry) {
		id := LogID{Topic: e.Topic, Partition: e.Partition, TopicID: e.TopicID}
		entries[id] = appendSalvaged(entries[id], frame, e)
	})
	s := new(WALSalvage)
	if !errors.As(err, &s.Cause) {
		return nil, err
	}
	points, err := loadCheckpoint(fsys, dir)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return nil, err
	}
	logs := map[string]checkpointEntry{}
	if err := allLogs(fsys, dir, logs); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(logs)) {
		id := points.identify(fsys, dir, logs[name].id)
		w := salvageWalk{
			SalvagedLog: &SalvagedLog{ID: id}, fs: fsys, dir: filepath.Join(dir, name),
			lostBelow: s.Cause.LostBelow, entries: entries[id],
		}
		if err := w.run(points.line(id).point); err != nil {
			return nil, fmt.Errorf("read log %s: %w", name, err)
		}
		if len(w.writes) > 0 || w.Loss() != "" {
			s.Logs = append(s.Logs, w.SalvagedLog)
		}
	}
	return s, nil
}

// Apply marks the logs that may lack records as incomplete, writes the restored batches into the segments, and
// renames the WAL. It returns the WAL's new name. After an error or a crash, a new plan completes the work.
func (s *WALSalvage) Apply(fsys vfs.FS, dir string) (keptAs string, err error) {
	for _, l := range s.Logs {
		if loss := l.Loss(); loss != "" {
			err = markIncomplete(fsys, filepath.Join(dir, l.ID.String()), "the corrupt write-ahead log lost "+loss)
		}
		if err = cmp.Or(err, l.restore(fsys, dir)); err != nil {
			return "", fmt.Errorf("restore log %s: %w", l.ID, err)
		}
	}
	suffix, err := wal.SetAside(fsys, dir)
	return wal.FileName + suffix, err
}

func (l *SalvagedLog) restore(fsys vfs.FS, dir string) error {
	r := (&Directory{fs: fsys, path: dir}).newReplay()
	r.logs[l.ID.walKey()] = &replayedLog{id: l.ID}
	for i := range l.writes {
		r.apply(0, &l.writes[i])
	}
	return r.finish()
}

// salvageWAL restores the intact entries of a corrupt WAL at startup, and moves the WAL aside.
func (d *Directory) salvageWAL() error {
	s, err := PlanWALSalvage(d.fs, d.path)
	if s == nil {
		return cmp.Or(err, errors.New("two reads of the file differ; check the disk"))
	}
	var keptAs string
	if err := d.reserve.Room(func() (err error) { keptAs, err = s.Apply(d.fs, d.path); return err }); err != nil {
		return err
	}
	var restored, incomplete int64
	for _, l := range s.Logs {
		restored += l.Restored
		if l.Loss() != "" {
			incomplete++
		}
	}
	d.metrics.corruptions.Inc()
	d.logger.Error("write-ahead log is corrupt; restored its intact entries", "error", s.Cause,
		"restored_records", restored, "incomplete_logs", incomplete, "kept_as", keptAs, "advice", "check the disk")
	return nil
}

type salvagedEntry struct {
	wal.Entry
	frame int64
}

// appendSalvaged adds a copy of e to the entries of its log. If e starts before the end of the previous entry,
// the log was truncated in between. The earlier entries are then dropped, because the truncation either removed
// their records or synced them to the segments.
func appendSalvaged(all []salvagedEntry, frame int64, e *wal.Entry) []salvagedEntry {
	if n := len(all); n > 0 {
		if last := &all[n-1]; e.Segment < last.Segment || e.Segment == last.Segment && e.Position < last.Position+int64(len(last.Data)) {
			all = all[:0]
		}
	}
	all = append(all, salvagedEntry{*e, frame})
	all[len(all)-1].Data = slices.Clone(e.Data)
	return all
}

// salvageWalk merges a log's intact batches with its WAL entries. Some entries may have been revoked, so it
// accepts a batch from the WAL only beyond the intact batches found so far, and only if neither the offset nor
// the leader epoch goes backward.
type salvageWalk struct {
	*SalvagedLog
	fs        vfs.FS
	dir       string // the log's directory
	lostBelow int64  // no entry is missing at or above this WAL position; see wal.CorruptError
	entries   []salvagedEntry

	pos   int64 // the byte position of End in the current segment
	epoch int32 // the leader epoch of the batch before End
}

// run walks the log from its recovery point, below which nothing depends on the WAL.
func (w *salvageWalk) run(from point) error {
	infos, err := w.fs.ReadDir(w.dir)
	if err != nil {
		return err
	}
	if p, err := vfs.ReadFile(w.fs, filepath.Join(w.dir, epochsName)); err == nil {
		epochs, _ := decodeEpochs(p)
		for _, e := range cutEpochs(epochs, from.offset) {
			w.epoch = e.Epoch
		}
	}
	lastFrame := int64(-1)
	if n := len(w.entries); n > 0 {
		lastFrame = w.entries[n-1].frame
	}
	for _, info := range infos {
		base, ok := parseOffsetName(info.Name, logSuffix)
		if !ok || base < from.base {
			continue
		}
		// openEnd is set inside the loop, because only a log with a segment file can have had WAL entries.
		w.openEnd = w.lostBelow > max(lastFrame, 0)
		w.pos, w.End = 0, base
		if base == from.base {
			w.pos, w.End = from.pos, from.offset
		}
		if err := w.merge(segmentFiles{base: base, size: info.Size}); err != nil {
			return err
		}
	}
	return nil
}

func (w *salvageWalk) merge(files segmentFiles) error {
	f, err := w.fs.Open(filepath.Join(w.dir, files.name()))
	if err != nil {
		return err
	}
	defer f.Close()
	stored := segment.NewScanner(f, w.pos, files.size, segment.Checksums)
	defer stored.Close()
	for _, e := range w.entries {
		for rest := e.Data; e.Segment == files.base && len(rest) > 0; e.Position += int64(len(e.Data)) {
			if e.Data, rest, err = record.Next(rest); err != nil {
				return err
			}
			if err := w.skipStored(stored); err != nil {
				return err
			}
			w.offer(e.Entry)
		}
	}
	return w.skipStored(stored)
}

// skipStored advances over the intact batches in the segment file.
func (w *salvageWalk) skipStored(stored *segment.Scanner) error {
	for stored.Pos = w.pos; ; {
		b, err := stored.Next()
		if errors.Is(err, io.EOF) || segment.IsCorrupt(err) {
			return nil
		}
		if err != nil {
			return err
		}
		w.pos, w.End, w.epoch = b.End(), b.NextOffset(), b.Header.LeaderEpoch()
	}
}

// offer plans to write e, an entry with a single batch, if that batch continues the log. It accepts a gap
// before the batch only if lost WAL entries can explain it, and then records the missing offsets.
func (w *salvageWalk) offer(e wal.Entry) {
	b := record.Batch(e.Data)
	if e.Position < w.pos || b.BaseOffset() < w.End || b.LeaderEpoch() < w.epoch {
		return
	}
	if e.Position > w.pos {
		if w.lostBelow == 0 || b.BaseOffset() == w.End {
			return // no lost entry explains the gap, so a truncation has removed the batch
		}
		w.gaps = append(w.gaps, fmt.Sprintf("%d to %d", w.End, b.BaseOffset()-1))
	}
	w.writes = append(w.writes, e)
	w.Restored += int64(b.Count())
	w.pos, w.End, w.epoch = e.Position+int64(len(b)), b.LastOffset()+1, b.LeaderEpoch()
}
