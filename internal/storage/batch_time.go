package storage

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// BatchTimestamp returns the greatest timestamp of the first data batch with records that ends at or after from and lies
// below the given offset. It skips aborted batches, and reads only headers. found is false if there is no such batch, and
// the timestamp is negative if the batch has none.
//
// Unlike ReadRecords it does not count as a consumer's read, so repeating it raises no suspicion of corruption.
func (l *Log) BatchTimestamp(from, below int64) (timestamp int64, found bool, err error) {
	header := make(record.Batch, record.HeaderSize)
	for range maxSkippedBatches {
		s, err := l.readBatches(from, below, 1, true)
		if err != nil {
			return -1, false, err
		}
		if s = l.readOn(s, below, 1, true); s.Len == 0 {
			return -1, false, nil
		}
		if err = segment.ReadFull(s.File, header, s.Off); err != nil {
			err = l.readFailed(s.File.Name(), err)
		}
		s.Release()
		if err != nil {
			return -1, false, err
		}
		if from = s.Next; !header.IsControl() && !l.isAborted(header) {
			break
		}
	}
	return header.MaxTimestamp(), header.Count() > 0, nil
}

// isAborted reports whether a batch is known to belong to an aborted transaction.
func (l *Log) isAborted(header record.Batch) bool {
	if !header.IsTransactional() {
		return false
	}
	aborted, err := l.collectAborted(*l.segments.Load(), header.BaseOffset(), header.BaseOffset()+1)
	return err == nil && slices.ContainsFunc(aborted, func(a record.AbortedTxn) bool { return a.ProducerID == header.ProducerID() })
}

// maxSkippedBatches bounds the reads of BatchTimestamp. After that many batches it reports the time of the last.
const maxSkippedBatches = 1024
