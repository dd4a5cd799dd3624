package storage

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// This file gives package kafkadata the formats that it needs to convert Apache Kafka's logs. imported.go handles
// such logs once they are open.

// importedEndsName is the file that stores Log.ImportedEnd for the imported logs.
const importedEndsName = "import-offset-checkpoint"

// ImportFinishedName is an empty file that remains of a finished import.
const ImportFinishedName = "kafka-import.finished"

// lacksImportedEnds reports whether an imported directory has lost importedEndsName, which a node never removes.
func lacksImportedEnds(fsys vfs.FS, dir string) (bool, error) {
	for _, name := range []string{importedEndsName, datadir.OriginalName, ImportFinishedName} {
		found, err := vfs.Exists(fsys, filepath.Join(dir, name))
		if found || err != nil {
			return found && name != importedEndsName, err
		}
	}
	return false, nil
}

// ParseOffsets decodes one of Kafka's offset checkpoint files. The keys are the names of log directories.
func ParseOffsets(p []byte) (map[string]int64, error) { return decodeOffsets(p) }

// ParseEpochs decodes leader-epoch-checkpoint.
func ParseEpochs(p []byte) ([]Epoch, error) { return decodeEpochs(p) }

// ParseTopicID decodes partition.metadata.
func ParseTopicID(p []byte) ([16]byte, error) { return decodePartitionMetadata(p) }

// ImportedLog describes a log after its conversion from Kafka. The converted log must have contiguous, sealed
// segments that end at End, and a producer snapshot at End.
type ImportedLog struct {
	ID         LogID
	Start, End int64
	Epochs     []Epoch
	AbortEnd   int64 // the offset after the last abort marker, or 0
	Watermark  int64 // -1 if unknown
	CleanPoint int64 // -1 if Kafka has no clean point for the log
}

// Files returns the contents of three files for the log's directory, by name: partition.metadata,
// leader-epoch-checkpoint, and an empty active segment.
func (l *ImportedLog) Files() map[string][]byte {
	return map[string][]byte{
		partitionName:                encodePartitionMetadata(l.ID.TopicID),
		epochsName:                   encodeEpochs(l.Epochs),
		offsetName(l.End, logSuffix): nil,
	}
}

// WriteImported writes the checkpoints of a data directory, as if the logs had been closed cleanly.
func WriteImported(fsys vfs.FS, dir string, logs []*ImportedLog) error {
	points := checkpoint{entries: map[string]checkpointEntry{}}
	watermarks, cleanPoints, ends := map[string]int64{}, map[string]int64{}, map[string]int64{}
	for _, l := range logs {
		name := l.ID.String()
		points.entries[name] = checkpointEntry{
			id: l.ID, start: l.Start, point: point{offset: l.End, base: l.End}, producers: l.End, snapshot: true, max: -1, maxAt: -1,
			abortEnd: l.AbortEnd, epochs: sumEpochs(l.Epochs, l.Start, l.End), cleaned: l.CleanPoint >= 0,
		}
		if l.Watermark >= 0 {
			watermarks[name] = l.Watermark
		}
		if l.CleanPoint >= 0 {
			cleanPoints[name] = l.CleanPoint
		}
		if l.End > l.Start {
			ends[name] = l.End
		}
	}
	files := map[string][]byte{
		checkpointName:   points.encode(slices.Sorted(maps.Keys(points.entries))),
		watermarksName:   encodeOffsets(watermarks),
		cleanPointsName:  encodeOffsets(cleanPoints),
		importedEndsName: encodeOffsets(ends),
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := vfs.ReplaceFile(fsys, filepath.Join(dir, name), files[name]); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

// IndexBuilder builds the indexes of a sealed segment.
type IndexBuilder struct {
	base  int64
	index index
}

// NewIndexBuilder returns a builder for the segment with a base offset.
func NewIndexBuilder(base int64) *IndexBuilder { return &IndexBuilder{base: base, index: newIndex()} }

// Add accounts for the next batch, given its header and position.
func (x *IndexBuilder) Add(h record.Batch, pos int64) {
	const interval = 4096 // the default of index.interval.bytes
	x.index.add(interval, int32(h.LastOffset()-x.base), int32(pos), h.Length(), greatestInKafka(h))
}

// greatestInKafka returns the greatest timestamp of a batch's records as Kafka reads it. Unlike greatestOf, it trusts
// every header. Kafka corrects the timestamp, but keeps the producer epoch by which Chronik recognizes KafkaJS.
func greatestInKafka(h record.Batch) int64 {
	if h.Count() == 0 {
		return record.NoTimestamp
	}
	return h.MaxTimestamp()
}

// Files returns the index files by name.
func (x *IndexBuilder) Files() map[string][]byte {
	x.index.addTime()
	return map[string][]byte{
		offsetName(x.base, indexSuffix):     segment.EncodeOffsetEntries(x.index.offsets),
		offsetName(x.base, timeIndexSuffix): segment.EncodeTimeEntries(x.index.times),
	}
}

// Extent is the offsets and the leader epochs of a stopped node's log.
type Extent struct {
	ID     LogID
	Start  int64 // as of the last checkpoint; it includes tiered records
	End    int64
	Epochs []Epoch
}

// ReadExtents returns the extents of all logs in a data directory that no process uses, in name order. It reads
// the batch headers above the recovery points, and fails at a corrupt one that was flushed. The caller must call
// ReplayWAL first.
func ReadExtents(fsys vfs.FS, dir string) ([]Extent, error) {
	points, err := loadCheckpoint(fsys, dir)
	if err != nil {
		return nil, err
	}
	logs := map[string]checkpointEntry{}
	if err := allLogs(fsys, dir, logs); err != nil {
		return nil, err
	}
	flushed, err := readFlushed(fsys, dir)
	if err != nil {
		return nil, err
	}
	var extents []Extent
	for _, name := range slices.Sorted(maps.Keys(logs)) {
		path, id := filepath.Join(dir, name), points.identify(fsys, dir, logs[name].id)
		line := points.line(id)
		from := line.point
		p, _ := vfs.ReadFile(fsys, filepath.Join(path, epochsName)) // a new log has no such file
		saved, _ := decodeEpochs(p)
		e := Extent{ID: id, Start: line.logStart(), End: from.offset, Epochs: cutEpochs(saved, from.offset)}
		files, err := listSegments(fsys, path)
		for _, s := range files {
			if s.base >= from.base && err == nil {
				err = e.extend(fsys, path, s, from, flushed[id.flushedKey()])
			}
		}
		if err != nil {
			return nil, err
		}
		extents = append(extents, e)
	}
	return extents, nil
}

func (e *Extent) extend(fsys vfs.FS, dir string, s segmentFiles, from point, flushed int64) error {
	f, err := fsys.Open(filepath.Join(dir, s.name()))
	if err != nil {
		return err
	}
	defer f.Close()
	w := segment.NewScanner(f, 0, s.size, segment.Headers)
	defer w.Close()
	if s.base == from.base {
		w.Pos = from.pos
	}
	for w.Remaining() > 0 {
		b, err := w.Next()
		if segment.IsCorrupt(err) && e.End >= flushed {
			break // a torn write
		}
		if err != nil {
			return fmt.Errorf("read %s after offset %d: %w", filepath.Join(dir, s.name()), e.End, err)
		}
		e.End = b.NextOffset()
		if b.Header.LeaderEpoch() > epochAt(e.Epochs, e.End) {
			e.Epochs = addEpoch(e.Epochs, b.Header.LeaderEpoch(), b.Header.BaseOffset())
		}
	}
	return nil
}
