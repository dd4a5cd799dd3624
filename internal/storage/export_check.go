package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/producers"
	"github.com/chronik-stream/chronik/internal/storage/segment"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// A node notices a lost or corrupt file of a log, and rebuilds or repairs it. Apache Kafka trusts the same files, so
// an export checks them first.

// closedFiles is the directory of a log that was closed cleanly.
type closedFiles struct {
	fs  vfs.FS
	dir string
}

func (c closedFiles) path(offset int64, suffix string) string {
	return filepath.Join(c.dir, offsetName(offset, suffix))
}

// read returns no content for a missing file.
func (c closedFiles) read(name string) ([]byte, error) {
	p, err := vfs.ReadFile(c.fs, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return p, err
}

// checkClosed compares a log's files with its recovery-point entry. It reads only the last batch headers of each segment.
func (e *checkpointEntry) checkClosed(c closedFiles) error {
	files, err := listSegments(c.fs, c.dir)
	if err := cmp.Or(err, checkComplete(c.fs, c.dir)); err != nil {
		return err
	}
	first, last := e.point.offset, segmentFiles{base: e.point.base}
	if len(files) > 0 {
		first, last = files[0].base, files[len(files)-1]
	}
	switch {
	case e.failed || e.corrupt:
		return fmt.Errorf("the log is offline (%s)", e.state())
	case first > e.start || last.base != e.point.base || last.size != e.point.pos:
		return fmt.Errorf("its segments do not hold offsets %d to %d, as they did at shutdown", e.start, e.point.offset)
	}
	return cmp.Or(c.checkTopicID(e), c.checkEpochs(e), c.checkContiguous(files, e.start), c.checkEnd(last, e.point.offset),
		c.checkAborted(files, e), c.checkProducers(e))
}

// checkTopicID keeps Kafka from setting the log aside as a stray, and from creating an empty one in its place.
func (c closedFiles) checkTopicID(e *checkpointEntry) error {
	if e.point.offset == 0 {
		return nil // the file is flushed with the first records, so Export writes it again
	}
	p, err := c.read(filepath.Join(c.dir, partitionName))
	if err != nil {
		return err
	}
	if id, _ := decodePartitionMetadata(p); id != e.id.TopicID {
		return fmt.Errorf("%s is missing or wrong, so Kafka would discard the log", partitionName)
	}
	return nil
}

// checkEpochs verifies the leader epochs, by which Kafka's followers truncate their logs.
func (c closedFiles) checkEpochs(e *checkpointEntry) error {
	p, err := c.read(filepath.Join(c.dir, epochsName))
	if err != nil {
		return err
	}
	all, err := decodeEpochs(p)
	if err != nil && len(p) > 0 { // Kafka also parses the file of an empty log, which has no checksum
		return fmt.Errorf("%s is corrupt, so Kafka would fail to start", epochsName)
	}
	if e.epochs != 0 && e.epochs != sumEpochs(all, e.logStart(), e.point.offset) {
		return fmt.Errorf("%s is missing or corrupt, so Kafka's replicas could diverge", epochsName)
	}
	return nil
}

// checkContiguous finds lost and truncated segments. Kafka would take the gap for the result of a compaction.
func (c closedFiles) checkContiguous(files []segmentFiles, start int64) error {
	for i := 1; i < len(files); i++ {
		s, next := files[i-1], files[i].base
		if next <= start {
			continue
		}
		tail, err := c.readTail(s)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name(), err)
		}
		if tail.end != next {
			return fmt.Errorf("%s ends at offset %d, but the next segment starts at offset %d", s.name(), tail.end, next)
		}
	}
	return nil
}

// checkEnd verifies the last batch headers of the active segment. Kafka takes the log end from them, and does not start if
// it cannot parse them.
func (c closedFiles) checkEnd(active segmentFiles, end int64) error {
	if active.size == 0 {
		return nil
	}
	tail, err := c.readTail(active)
	if err != nil {
		return fmt.Errorf("%s: %w", active.name(), err)
	}
	if tail.end != end {
		return fmt.Errorf("%s ends at offset %d, but the log ended at offset %d", active.name(), tail.end, end)
	}
	return nil
}

// checkAborted compares the transaction indexes with txnindex-checkpoint.
func (c closedFiles) checkAborted(files []segmentFiles, e *checkpointEntry) error {
	p, err := c.read(filepath.Join(c.dir, txnCheckpointName))
	if err != nil {
		return err
	}
	described, _ := txnindex.DecodeCheckpoint(p)                          // an unusable file describes nothing
	if min(e.abortEnd, e.point.offset) > max(e.start, described.Offset) { // a truncation does not lower abortEnd
		return fmt.Errorf("%s is missing, corrupt or outdated, so the aborted transactions are unknown", txnCheckpointName)
	}
	for _, s := range files {
		p, err := c.read(c.path(s.base, txnIndexSuffix))
		if err != nil {
			return err
		}
		if !described.Digests[s.base].Matches(p) {
			return fmt.Errorf("%s is missing or corrupt, so Kafka would serve aborted records", offsetName(s.base, txnIndexSuffix))
		}
	}
	return nil
}

func (e *checkpointEntry) noProducers() bool { return !e.snapshot && e.producers >= e.point.offset }

// checkProducers requires the snapshot of a log with producers. Without any, Kafka assumes that there are no producers.
// With a corrupt one, it replays the log, which restores the producers below a ProducerBarrier.
func (c closedFiles) checkProducers(e *checkpointEntry) error {
	if e.noProducers() {
		return nil
	}
	p, err := c.read(c.path(e.producers, snapshotSuffix))
	if err != nil {
		return err
	}
	_, err = producers.Decode(p)
	if err != nil {
		return errors.New("its producer snapshot is missing or corrupt, so Kafka could forget open transactions, or drop new batches as duplicates")
	}
	return nil
}

// MayHaveOpenTransaction reports false if the producer state at the log end is known, and has no open transaction.
func (l ClosedLog) MayHaveOpenTransaction(fsys vfs.FS, dir string) bool {
	if l.NoProducers {
		return false
	}
	p, readErr := vfs.ReadFile(fsys, filepath.Join(dir, l.ID.String(), offsetName(l.End, snapshotSuffix)))
	state, err := producers.Decode(p)
	return readErr != nil || err != nil || state.HasOpen()
}

// indexesUsable reports whether the entries of a segment's indexes ascend, and the last ones agree with its last batches.
// Kafka starts a read at an entry without verifying it, and its retention takes the age of the segment from the time index.
func (c closedFiles) indexesUsable(s segmentFiles) (bool, error) {
	if s.size == 0 || s.timeIndex <= 0 {
		return s.size == 0, nil
	}
	tail, err := c.readTail(s)
	if segment.IsCorrupt(err) {
		return true, nil // a rebuild would end at the corrupt batch
	}
	offsets, offsetsErr := c.read(c.path(s.base, indexSuffix))
	p, timesErr := c.read(c.path(s.base, timeIndexSuffix))
	times, span := segment.DecodeTimeEntries(p), tail.end-s.base
	ascend := cmp.Or(segment.CheckOffsetEntries(segment.DecodeOffsetEntries(offsets), span, s.size), segment.CheckTimeEntries(times, span)) == nil
	complete := len(times) > 0 && len(p)%segment.TimeEntrySize == 0 && times[len(times)-1].Timestamp >= tail.newest
	return tail.indexed && ascend && complete, cmp.Or(err, offsetsErr, timesErr)
}

// segmentTail describes the batches from the last entry of the offset index on.
type segmentTail struct {
	end     int64 // the offset after them
	newest  int64 // their greatest timestamp
	indexed bool  // the entry is valid, or there is none
}

func (c closedFiles) readTail(s segmentFiles) (segmentTail, error) {
	p, err := c.lastOffsetEntry(s)
	if err != nil {
		return segmentTail{}, err
	}
	if entries := segment.DecodeOffsetEntries(p); len(entries) > 0 && entries[0].Pos >= 0 && int64(entries[0].Pos) < s.size {
		if tail, err := c.scanTail(s, int64(entries[0].Pos)); err == nil {
			tail.indexed = s.base+int64(entries[0].Rel) < tail.end
			return tail, nil
		}
	}
	tail, err := c.scanTail(s, 0)
	tail.indexed = s.index <= 0
	return tail, err
}

func (c closedFiles) scanTail(s segmentFiles, pos int64) (segmentTail, error) {
	tail := segmentTail{end: s.base, newest: record.NoTimestamp}
	err := c.walkHeaders(s, pos, func(b *segment.Batch) {
		tail.end, tail.newest = b.NextOffset(), max(tail.newest, greatestInKafka(b.Header))
	})
	return tail, err
}

// walkHeaders visits the batches of a segment from a position on.
func (c closedFiles) walkHeaders(s segmentFiles, pos int64, visit func(*segment.Batch)) error {
	f, err := c.fs.Open(c.path(s.base, logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	w := segment.NewScanner(f, pos, s.size, segment.Headers)
	defer w.Close()
	for w.Remaining() > 0 {
		b, err := w.Next()
		if err != nil {
			return err
		}
		visit(&b)
	}
	return nil
}

// lastOffsetEntry returns nothing for an index that is empty, or that ends inside an entry.
func (c closedFiles) lastOffsetEntry(s segmentFiles) ([]byte, error) {
	if s.index <= 0 || s.index%segment.OffsetEntrySize != 0 {
		return nil, nil
	}
	f, err := c.fs.Open(c.path(s.base, indexSuffix))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	p := make([]byte, segment.OffsetEntrySize)
	return p, segment.ReadFull(f, p, s.index-segment.OffsetEntrySize)
}
