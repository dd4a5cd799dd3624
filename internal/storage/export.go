package storage

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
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
	// PurgesUnknown means that PurgeOffset may be too low, because a checkpoint is corrupt or the clean point is 0.
	PurgesUnknown bool `json:"-"`
	// Err is why the log cannot be served, or nil.
	Err error `json:"-"`
}

// ReadClosedLogs lists the logs of a directory that was closed cleanly. It changes nothing.
func ReadClosedLogs(fsys vfs.FS, dir string) (logs []ClosedLog, err error) {
	points, err := loadCheckpoint(fsys, dir)
	if points == nil {
		return nil, err
	}
	offsets := func(name string) (offsets map[string]int64, corrupt bool) {
		p, err := vfs.ReadFile(fsys, filepath.Join(dir, name))
		if err == nil {
			offsets, err = decodeOffsets(p)
		}
		return offsets, err != nil && !errors.Is(err, fs.ErrNotExist)
	}
	watermarks, _ := offsets(watermarksName) // they are lower bounds, so losing them is harmless
	cleanPoints, _ := offsets(cleanPointsName)
	inherited, lostInherited := offsets(inheritedPurgesName)
	for _, name := range slices.Sorted(maps.Keys(points.entries)) {
		e := points.entries[name]
		clamp := func(offset int64) int64 { return min(max(offset, e.start), e.point.offset) }
		logs = append(logs, ClosedLog{
			ID: e.id, Start: e.start, End: e.point.offset, HighWatermark: clamp(watermarks[name]), CleanPoint: clamp(cleanPoints[name]),
			PurgeOffset:   min(max(cleanPoints[name], inherited[name]), e.point.offset),
			PurgesUnknown: e.cleaned && (cleanPoints[name] == 0 || lostInherited),
			Active:        e.point.base, Newest: segment.TimeEntry{Timestamp: e.max, Rel: int32(e.maxAt - e.point.base)},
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
	if l.End == 0 { // the file may be torn, and Kafka does not start if it cannot parse it
		if err := vfs.ReplaceFile(fsys, filepath.Join(logDir, partitionName), encodePartitionMetadata(l.ID.TopicID)); err != nil {
			return err
		}
	}
	// Kafka would replay the log from an earlier snapshot. That would restore the producers that lie below a
	// ProducerBarrier, whose next batches it could then drop as duplicates.
	if l.NoProducers && l.End > 0 {
		if err := vfs.ReplaceFile(fsys, path(l.End, snapshotSuffix), producers.New().Encode()); err != nil {
			return err
		}
	}
	c := closedFiles{fs: fsys, dir: logDir}
	if err := c.convertRecordless(l.Start, l.End); err != nil {
		return err
	}
	files, err := listSegments(fsys, logDir)
	if err == nil {
		err = c.assignFirstEpochs(files)
	}
	if err == nil && l.Compacted {
		err = c.clearUnmarked(files)
	}
	if err != nil {
		return err
	}
	for _, s := range files {
		// Kafka rebuilds both indexes if the offset index is missing, and does not start if they then exceed
		// segment.index.bytes. So every segment gets one.
		usable, err := c.indexesUsable(s)
		switch {
		case err != nil:
		case usable:
			err = touch(path(s.base, indexSuffix))
		default:
			err = c.rebuildIndexes(s)
		}
		if err != nil {
			return err
		}
	}
	return removeFiles(fsys, logDir, txnCheckpointName)
}

// AddedFiles estimates how many files a log with these entries gains in Export, and how many files get their first content.
func (l ClosedLog) AddedFiles(entries []vfs.FileInfo) (created, filled int64) {
	hasContent := map[string]bool{offsetName(l.End, logSuffix): false, offsetName(l.End, indexSuffix): false} // after Export
	if l.NoProducers && l.End > 0 {
		hasContent[offsetName(l.End, snapshotSuffix)] = true
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		sizes[e.Name] = e.Size
		if base, ok := parseOffsetName(e.Name, logSuffix); ok && e.Size > 0 {
			hasContent[offsetName(base, indexSuffix)], hasContent[offsetName(base, timeIndexSuffix)] = false, true
		}
	}
	for name, content := range hasContent {
		size, exists := sizes[name]
		if !exists {
			created++
		}
		if content && size == 0 {
			filled++
		}
	}
	if sizes[txnCheckpointName] > 0 { // it is removed, but other logs may need the room earlier
		return max(created-1, 0), max(filled-1, 0)
	}
	return created, filled
}

// rebuildIndexes indexes a segment's batches up to the first corrupt header. It removes the time index first and writes it
// last, so that an export repeats an interrupted rebuild.
func (c closedFiles) rebuildIndexes(s segmentFiles) error {
	x := NewIndexBuilder(s.base)
	err := c.walkHeaders(s, 0, func(b *segment.Batch) { x.Add(b.Header, b.Pos) })
	if err != nil && !segment.IsCorrupt(err) {
		return err
	}
	offsets, times, files := offsetName(s.base, indexSuffix), offsetName(s.base, timeIndexSuffix), x.Files()
	if err := removeFiles(c.fs, c.dir, times); err != nil {
		return err
	}
	if err := vfs.ReplaceFileDurable(c.fs, filepath.Join(c.dir, offsets), files[offsets]); err != nil {
		return err
	}
	return vfs.ReplaceFile(c.fs, filepath.Join(c.dir, times), files[times])
}

// completeTimeIndex adds the active segment's greatest timestamp to its time index, if the index lacks it. Kafka
// takes a segment's greatest timestamp from the last entry.
func (l ClosedLog) completeTimeIndex(fsys vfs.FS, name string) error {
	p, err := vfs.ReadFile(fsys, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries := segment.DecodeTimeEntries(p)
	if !l.lacksNewest(entries) {
		return nil
	}
	return vfs.ReplaceFile(fsys, name, segment.EncodeTimeEntries(append(entries, l.Newest)))
}

// lacksNewest reports whether the active segment's time index needs the entry Newest. An empty index is rebuilt instead.
func (l ClosedLog) lacksNewest(entries []segment.TimeEntry) bool {
	return l.End > l.Active && len(entries) > 0 && entries[len(entries)-1].Timestamp < l.Newest.Timestamp
}
