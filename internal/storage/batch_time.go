package storage

import (
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// BatchTimestamp returns the greatest timestamp of the first data batch with records that ends at or after from and lies
// below the given offset. It reads only batch headers. found is false if there is no such batch, and the timestamp is
// negative if the batch has none.
//
// Unlike ReadRecords it does not count as a consumer's read, so repeating it raises no suspicion of corruption.
func (l *Log) BatchTimestamp(from, below int64) (timestamp int64, found bool, err error) {
	header := make(record.Batch, record.HeaderSize)
	for range maxSkippedMarkers {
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
		if from = s.Next; !header.IsControl() {
			break
		}
	}
	return header.MaxTimestamp(), header.Count() > 0, nil
}

// maxSkippedMarkers bounds the reads of BatchTimestamp. After that many markers it reports the time of the last.
const maxSkippedMarkers = 64
