package storage

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// ClosedLog is what the checkpoints of a cleanly closed directory record about a log.
type ClosedLog struct {
	ID                                    LogID
	Start, End, HighWatermark, CleanPoint int64
	// Active is the base offset of the last segment. Newest is the time index entry for that segment's greatest
	// timestamp; its Timestamp is negative if there is none.
	Active int64
	Newest segment.TimeEntry
	// Compacted means that the log has a clean point, which may be 0.
	Compacted bool `json:",omitempty"`
	// NoProducers means that the log tracked no producer, and therefore wrote no snapshot at its end.
	NoProducers bool `json:",omitempty"`
	// PurgeOffset bounds the recorded purges. Unlike Log.PurgeOffset, it assumes none for a clean point of 0.
	PurgeOffset int64 `json:"-"`
	// Err is why the log cannot be served, or nil.
	Err error `json:"-"`
}

// ReadClosedLogs lists the logs of a directory that was closed cleanly. It changes nothing.
func ReadClosedLogs(fsys vfs.FS, dir string) (logs []ClosedLog, err error) {
	points, err := loadCheckpoint(fsys, dir)
	if points == nil {
		return nil, err
	}
	offsets := func(name string) map[string]int64 {
		p, _ := vfs.ReadFile(fsys, filepath.Join(dir, name))
		offsets, _ := decodeOffsets(p) // high watermarks and clean points are lower bounds, so losing them is harmless
		return offsets
	}
	watermarks, cleanPoints, inherited := offsets(watermarksName), offsets(cleanPointsName), offsets(inheritedPurgesName)
	for _, name := range slices.Sorted(maps.Keys(points.entries)) {
		e := points.entries[name]
		clamp := func(offset int64) int64 { return min(max(offset, e.start), e.point.offset) }
		logs = append(logs, ClosedLog{
			ID: e.id, Start: e.start, End: e.point.offset, HighWatermark: clamp(watermarks[name]), CleanPoint: clamp(cleanPoints[name]),
			PurgeOffset: min(max(cleanPoints[name], inherited[name]), e.point.offset),
			Active:      e.point.base, Newest: segment.TimeEntry{Timestamp: e.max, Rel: int32(e.maxAt - e.point.base)},
			Compacted: e.cleaned, NoProducers: e.noProducers(), Err: e.checkClosed(closedFiles{fs: fsys, dir: filepath.Join(dir, name)}),
		})
	}
	return logs, nil
}

// Export durably converts the log's files to the state that a clean shutdown of Apache Kafka leaves. It is
// idempotent.
func (l ClosedLog) Export(fsys vfs.FS, dir string) error {
	logDir := filepath.Join(dir, l.ID.String())
	path := func(base int64, suffix string) string { return filepath.Join(logDir, offsetName(base, suffix)) }
	touch := func(name string) error {
		if found, err := vfs.Exists(fsys, name); found || err != nil {
			return err
		}
		return writeFile(fsys, name, bytes.NewReader(nil))
	}
	// Kafka gets an empty active segment. It resizes that segment's indexes to segment.index.bytes, and does not start if
	// they are longer, as they can be after the setting was lowered.
	if err := touch(path(l.End, logSuffix)); err != nil {
		return err
	}
	if err := l.completeTimeIndex(fsys, path(l.Active, timeIndexSuffix)); err != nil {
		return err
	}
	// Kafka would replay the log from an earlier snapshot. That would restore the producers that lie below a
	// ProducerBarrier, whose next batches it could then drop as duplicates.
	if l.NoProducers && l.End > 0 {
		if err := vfs.ReplaceFile(fsys, path(l.End, snapshotSuffix), producers.New().Encode()); err != nil {
			return err
		}
	}
	files, err := listSegments(fsys, logDir)
	if err == nil && l.Compacted {
		err = closedFiles{fs: fsys, dir: logDir}.clearUnmarked(files)
	}
	if err != nil {
		return err
	}
	obsolete := []string{txnCheckpointName}
	for _, s := range files {
		// Kafka rebuilds both indexes if the offset index is missing, and otherwise trusts both. So remove the
		// indexes if they are unusable, and create a missing offset index where no rebuild is needed.
		usable, checkErr := closedFiles{fs: fsys, dir: logDir}.indexesUsable(s)
		if checkErr != nil {
			return checkErr
		}
		if !usable {
			obsolete = append(obsolete, offsetName(s.base, timeIndexSuffix), offsetName(s.base, indexSuffix))
		} else if s.size <= record.HeaderSize || s.timeIndex > 0 {
			err = errors.Join(err, touch(path(s.base, indexSuffix)))
		}
	}
	return errors.Join(err, removeFiles(fsys, logDir, obsolete...))
}

// completeTimeIndex adds the active segment's greatest timestamp to its time index, if the index lacks it. Kafka
// takes a segment's greatest timestamp from the last entry.
func (l ClosedLog) completeTimeIndex(fsys vfs.FS, name string) error {
	p, err := vfs.ReadFile(fsys, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries := segment.DecodeTimeEntries(p)
	if n := len(entries); l.End == l.Active || l.Newest.Timestamp < 0 || n > 0 && entries[n-1].Timestamp >= l.Newest.Timestamp {
		return nil
	}
	return vfs.ReplaceFile(fsys, name, segment.EncodeTimeEntries(append(entries, l.Newest)))
}
