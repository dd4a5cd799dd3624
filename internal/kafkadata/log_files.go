package kafkadata

import (
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"
	cleanedSuffix   = ".cleaned"
	swapSuffix      = ".swap"

	leaderEpochsName = "leader-epoch-checkpoint"

	offsetDigits = 20
)

func offsetName(offset int64, suffix string) string {
	return fmt.Sprintf("%0*d%s", offsetDigits, offset, suffix)
}

// logPlan describes how to convert one log.
type logPlan struct {
	storage.ImportedLog
	logCopy
	fs  vfs.FS
	dir string // of Kafka's files

	moveTo      *dirPlan // the destination of a move that Kafka has not completed, or nil
	unconfirmed bool     // it is a future log whose source is lost, so it may lack the last records

	created     int64 // the modification time of partition.metadata, which Kafka writes once
	segments    []*segmentPlan
	fillers     []filler
	snapshots   []int64 // the offsets of the producer snapshots to keep, ascending
	replayFrom  int64   // the offset of the last of them, or 0
	producers   int     // the number of producers in that snapshot
	epochsStart int64   // the offset at which Kafka's leader epochs start, or 0
	lastBatch   int64   // the base offset of the last batch

	openAtElection bool // a transaction without a marker started before the last leader epoch
}

// segmentPlan is one of Kafka's segments.
type segmentPlan struct {
	base, end int64
	newest    int64                   // the greatest timestamp
	size      int64                   // of the intact batches
	files     map[string]vfs.FileInfo // by their suffix in a complete segment

	active       bool // it is the last one, so this replica has not compacted it
	torn         bool // the file is longer than size
	indexed      bool // Kafka's offset and time indexes are usable
	abortsListed bool // Kafka's transaction index is usable
	hasMarkers   bool // a scan has found a control batch

	stable map[int64]int64 // the corrected stable offsets of the transaction index, by the offset of the marker
}

// filler is a new segment that closes a gap between Kafka's segments with one empty batch. Chronik's cleaner keeps such
// a batch, so that any gap between segments indicates a lost file.
type filler struct {
	base  int64
	batch record.Batch
}

// list finds the segments and snapshots. As in Kafka, the .swap files of an interrupted compaction replace the
// others, unless a .cleaned file at or below their offset shows that they are incomplete.
func (l *logPlan) list() error {
	infos, err := l.fs.ReadDir(l.dir)
	byOffset, incomplete := map[int64]map[string]vfs.FileInfo{}, int64(math.MaxInt64)
	for _, info := range infos {
		if info.Name == "partition.metadata" {
			l.created = info.ModTime.UnixMilli()
		}
		digits, _, _ := strings.Cut(info.Name, ".")
		offset, err := strconv.ParseInt(digits, 10, 64)
		if err != nil || offset < 0 || len(digits) != offsetDigits {
			continue
		}
		if byOffset[offset] == nil {
			byOffset[offset] = map[string]vfs.FileInfo{}
		}
		byOffset[offset][info.Name[offsetDigits:]] = info
		if strings.HasSuffix(info.Name, cleanedSuffix) {
			incomplete = min(incomplete, offset)
		}
	}
	for _, offset := range slices.Sorted(maps.Keys(byOffset)) {
		files := byOffset[offset]
		_, replaced := files[logSuffix+swapSuffix]
		for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix} {
			if swap, ok := files[suffix+swapSuffix]; offset < incomplete && (ok || replaced) {
				files[suffix] = swap
			}
		}
		if log, ok := files[logSuffix]; ok {
			l.segments = append(l.segments, &segmentPlan{base: offset, end: offset, size: log.Size, files: files})
		}
		if _, ok := files[snapshotSuffix]; ok {
			l.snapshots = append(l.snapshots, offset)
		}
	}
	return err
}

func (s *segmentPlan) swapped() bool { return strings.HasSuffix(s.files[logSuffix].Name, swapSuffix) }

func (l *logPlan) path(s *segmentPlan, suffix string) string {
	return filepath.Join(l.dir, s.files[suffix].Name)
}

func (l *logPlan) bytes() (n int64) {
	for _, s := range l.segments {
		n += s.size
	}
	return n
}

func (l *logPlan) lastEpoch() int32 {
	if len(l.Epochs) == 0 {
		return record.NoLeaderEpoch
	}
	return l.Epochs[len(l.Epochs)-1].Epoch
}

// readAborts reads Kafka's transaction index of a segment, with the corrections that are known.
func (l *logPlan) readAborts(s *segmentPlan) ([]txnindex.Entry, error) {
	if s.files[txnIndexSuffix].Size == 0 {
		return nil, nil
	}
	p, err := vfs.ReadFile(l.fs, l.path(s, txnIndexSuffix))
	if err != nil {
		return nil, err
	}
	entries, err := txnindex.Decode(p)
	if n := len(entries); err == nil && n > 0 && (entries[0].Last < s.base || entries[n-1].Last >= s.end) {
		return nil, fmt.Errorf("%w: a marker lies outside the segment", txnindex.ErrInvalid)
	}
	for i, e := range entries {
		if stable, corrected := s.stable[e.Last]; corrected {
			entries[i].Stable = stable
		}
	}
	return entries, err
}

func (l *logPlan) readSnapshot(offset int64) (*producers.State, error) {
	p, err := vfs.ReadFile(l.fs, filepath.Join(l.dir, offsetName(offset, snapshotSuffix)))
	if err != nil {
		return nil, err
	}
	return producers.Decode(p)
}
