package storage

import (
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Compaction, repairs and imports leave empty batches where records are missing. This file converts those that
// Apache Kafka mishandles.

// removeRecordless gives the offsets of each segment without records to the next segment with records. Kafka takes the
// modification time of such a segment for its greatest timestamp. It searches only the first segment that is new enough, so a
// lookup of any earlier timestamp would find no record, and consumers would skip to the end.
func (c closedFiles) removeRecordless() error {
	files, err := listSegments(c.fs, c.dir)
	if err != nil {
		return err
	}
	next, end := int64(-1), int64(0)       // the range of the next segment with records
	for i := len(files) - 2; i >= 0; i-- { // the active segment is empty
		s := files[i]
		switch recordless, err := c.isRecordless(s); {
		case err != nil:
			return err
		case !recordless:
			next, end = s.base, files[i+1].base
		case next >= 0 && end-1-s.base <= math.MaxInt32:
			if err := c.renameSegment(next, s.base); err != nil {
				return err
			}
			next = s.base
		}
	}
	return nil
}

func (c closedFiles) isRecordless(s segmentFiles) (bool, error) {
	if s.timeIndex > 0 {
		return false, nil
	}
	recordless := true
	err := c.walkHeaders(s, 0, func(b *segment.Batch) {
		recordless = recordless && b.Size == record.HeaderSize && b.Header.Count() == 0
	})
	if segment.IsCorrupt(err) {
		return false, nil
	}
	return recordless, err
}

// renameSegment replaces a segment without records, and leaves the offset and time indexes to be rebuilt. The .log file
// moves last, so that an export repeats an interrupted replacement.
func (c closedFiles) renameSegment(from, to int64) error {
	if err := removeFiles(c.fs, c.dir, offsetName(from, timeIndexSuffix), offsetName(from, indexSuffix)); err != nil {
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
