package storage

import (
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Compaction, repairs and imports leave empty batches where records are missing. This file converts those that
// Apache Kafka mishandles.

// convertRecordless keeps lookups by time away from the segments without records. Kafka takes the modification time of such a
// segment for its greatest timestamp. It searches only the first segment that is new enough, so a lookup of any earlier
// timestamp would find no record, and consumers would skip to the end.
//
// Only the segments before the first record are removed. A later empty batch may have the last sequence of a producer,
// and a replica that copied only its earlier batches would reject that producer.
func (c closedFiles) convertRecordless(start, end int64) error {
	files, err := listSegments(c.fs, c.dir)
	if err != nil {
		return err
	}
	for len(files) > 1 && files[1].base <= start {
		files = files[1:]
	}
	leading := 0
	for i, s := range files[:len(files)-1] { // the active segment is empty
		recordless, err := c.isRecordless(s)
		if recordless {
			err = c.backdate(s.base, files[i+1].base)
		}
		if err != nil {
			return err
		}
		if recordless && i == leading {
			leading++
		}
	}
	switch {
	case leading == 0:
		return nil
	case leading == len(files)-1:
		leading--
		if err := c.reactivate(files[leading], end); err != nil {
			return err
		}
	}
	return c.replaceSegments(files[:leading], files[leading].base, files[leading+1].base)
}

// backdate gives a segment the greatest timestamp 0, the lowest that Kafka uses. It drops the offset index, because a rebuild
// of a defective one would also replace the time index.
func (c closedFiles) backdate(base, end int64) error {
	times := segment.EncodeTimeEntries([]segment.TimeEntry{{Timestamp: 0, Rel: int32(end - 1 - base)}})
	if err := vfs.ReplaceFile(c.fs, c.path(base, timeIndexSuffix), times); err != nil {
		return err
	}
	return removeFiles(c.fs, c.dir, offsetName(base, indexSuffix))
}

// isRecordless reports whether a segment has only empty batches.
func (c closedFiles) isRecordless(s segmentFiles) (bool, error) {
	f, err := c.fs.Open(c.path(s.base, logSuffix))
	if err != nil {
		return false, err
	}
	defer f.Close()
	w := segment.NewScanner(f, 0, s.size, segment.Headers)
	defer w.Close()
	for w.Remaining() > 0 {
		b, err := w.Next()
		switch {
		case segment.IsCorrupt(err):
			return false, nil
		case err != nil || b.Size != record.HeaderSize || b.Header.Count() != 0:
			return false, err
		}
	}
	return true, nil
}

// reactivate lets Kafka append to the last segment of a log without records. One batch remains to mark the log end. It has no
// timestamp, because Kafka would start a new segment if that were older than segment.ms.
func (c closedFiles) reactivate(s segmentFiles, end int64) error {
	var epoch int32
	if err := c.walkHeaders(s, 0, func(b *segment.Batch) { epoch = max(epoch, b.Header.LeaderEpoch()) }); err != nil {
		return err
	}
	if err := vfs.ReplaceFileDurable(c.fs, c.path(s.base, logSuffix), record.Empty(end-1, end-1, epoch)); err != nil {
		return err
	}
	return removeFiles(c.fs, c.dir, offsetName(s.base, timeIndexSuffix), offsetName(s.base, indexSuffix),
		offsetName(end, timeIndexSuffix), offsetName(end, indexSuffix), offsetName(end, logSuffix))
}

// replaceSegments gives the offsets of segments without records to the segment [base, end) that follows them, as far as its
// range allows.
func (c closedFiles) replaceSegments(recordless []segmentFiles, base, end int64) error {
	for _, s := range slices.Backward(recordless) {
		if end-1-s.base > math.MaxInt32 {
			break
		}
		if err := c.renameSegment(base, s.base); err != nil {
			return err
		}
		base = s.base
	}
	return nil
}

// renameSegment replaces a segment without records, and leaves the offset and time indexes to be rebuilt. The .log file
// moves last, so that an export repeats an interrupted replacement.
func (c closedFiles) renameSegment(from, to int64) error {
	if err := removeFiles(c.fs, c.dir, offsetName(from, timeIndexSuffix), offsetName(from, indexSuffix), offsetName(to, timeIndexSuffix)); err != nil {
		return err
	}
	for _, suffix := range []string{txnIndexSuffix, logSuffix} {
		err := c.fs.Rename(c.path(from, suffix), c.path(to, suffix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := c.fs.SyncDir(c.dir); err != nil {
			return err
		}
	}
	return nil
}

// assignFirstEpochs gives epoch 0 to the empty batches without a leader epoch, which a Kafka follower cannot copy. They
// can only be at the start of a log that was imported without its leader epochs.
func (c closedFiles) assignFirstEpochs(files []segmentFiles) error {
	for _, s := range files {
		more, err := c.assignEpochsIn(s)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// assignEpochsIn reports whether the segment has only empty batches.
func (c closedFiles) assignEpochsIn(s segmentFiles) (more bool, err error) {
	f, err := c.fs.OpenReadWrite(c.path(s.base, logSuffix))
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w := segment.NewScanner(f, 0, s.size, segment.Headers)
	defer w.Close()
	for w.Remaining() > 0 {
		b, err := w.Next()
		switch {
		case segment.IsCorrupt(err):
			return false, nil
		case err != nil || b.Header.Count() > 0:
			return false, err
		case b.Header.LeaderEpoch() >= 0:
			continue
		}
		header := slices.Clone(b.Header)
		header.SetLeaderEpoch(0) // the CRC does not cover it
		if _, err := f.WriteAt(header, b.Pos); err != nil {
			return false, err
		}
		if err := f.Datasync(); err != nil {
			return false, err
		}
	}
	return true, nil
}
