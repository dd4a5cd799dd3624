package storage

import (
	"cmp"
	"errors"
	"slices"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/segment"
)

// Compaction may keep the header of a transactional batch after it has purged the marker. An empty batch opens no
// transaction in Chronik, but it does in Kafka. A Kafka replica that copies or recovers the log would wait for the marker
// forever, and read_committed consumers would stop at that batch.

// unmarkedBatch is an empty transactional batch that no marker follows.
type unmarkedBatch struct {
	base, pos int64 // of the segment, and in it
	header    record.Batch
}

// clearUnmarked removes the transactional flag from the unmarked batches.
func (c closedFiles) clearUnmarked(files []segmentFiles) error {
	batches, err := c.findUnmarked(files)
	for _, b := range batches {
		err = cmp.Or(err, c.clearTransactional(b))
	}
	return err
}

// findUnmarked reads the batch headers up to the first corrupt one, beyond which Kafka cannot copy the log. It omits the
// batches of a transaction that has records, because Kafka rejects a plain batch inside a transaction.
func (c closedFiles) findUnmarked(files []segmentFiles) (all []unmarkedBatch, err error) {
	open, unmarked := map[int64]bool{}, map[int64][]unmarkedBatch{} // by producer ID
	for _, s := range files {
		err = c.walkHeaders(s, 0, func(b *segment.Batch) {
			switch h, id := b.Header, b.Header.ProducerID(); {
			case !h.IsTransactional():
			case h.IsControl() && h.Count() > 0: // Kafka ignores an emptied marker
				delete(open, id)
				delete(unmarked, id)
			case h.IsControl():
			case h.Count() > 0:
				open[id] = true
			case !open[id] && b.Size == record.HeaderSize:
				unmarked[id] = append(unmarked[id], unmarkedBatch{base: s.base, pos: b.Pos, header: slices.Clone(h)})
			}
		})
		if err != nil {
			break
		}
	}
	if err != nil && !segment.IsCorrupt(err) {
		return nil, err
	}
	for _, batches := range unmarked {
		all = append(all, batches...)
	}
	slices.SortFunc(all, func(a, b unmarkedBatch) int { return cmp.Or(cmp.Compare(a.base, b.base), cmp.Compare(a.pos, b.pos)) })
	return all, nil
}

// clearTransactional rewrites a header in place. The flag changes only after the new CRC is durable, so a repeated export
// still finds a batch whose rewrite was interrupted.
func (c closedFiles) clearTransactional(b unmarkedBatch) (err error) {
	f, err := c.fs.OpenReadWrite(c.path(b.base, logSuffix))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b.header.ClearTransactional()
	for _, part := range []record.Batch{b.header[:record.ChecksumEnd], b.header} {
		if _, err := f.WriteAt(part, b.pos); err != nil {
			return err
		}
		if err := f.Datasync(); err != nil {
			return err
		}
	}
	return nil
}
