package deadletter

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/storage"
)

// window bounds how many offsets of a batch a source indexes at a time.
const window = 4096

var errRemoved = errors.New("retention, compaction or DeleteRecords has removed the record")

// original is the content of a source record.
type original struct {
	key, value []byte
	schemas    []record.Header // without which consumers cannot decode the key and the value
	missing    error           // why the content can never be copied
}

// source reads single records of a partition, and caches the batch of the last one.
type source struct {
	partition *replica.Partition

	from, end int64 // the cached offsets
	records   map[int64]original
	missing   error // why a cached offset has no record
}

// read returns the record at an offset. An error is temporary.
func (s *source) read(offset int64) (original, error) {
	if offset < s.from || offset >= s.end {
		if err := s.load(offset); err != nil {
			return original{}, fmt.Errorf("reading offset %d of the source partition: %w", offset, err)
		}
	}
	if r, ok := s.records[offset]; ok {
		return r, nil
	}
	return original{missing: s.missing}, nil
}

func (s *source) load(offset int64) error {
	b, err := s.batchAt(offset)
	if err != nil {
		return err
	}
	s.from, s.end, s.records, s.missing = offset, offset+1, map[int64]original{}, errRemoved
	if b == nil || b.IsControl() {
		return nil
	}
	s.end = min(b.LastOffset()+1, offset+window)
	for r, err := range b.Records(int(s.partition.Config().MaxDecompressedBytes)) {
		if err != nil {
			s.missing = err // the checksum is correct, so the producer sent the batch like this
		} else if at := b.BaseOffset() + int64(r.OffsetDelta); s.from <= at && at < s.end {
			s.records[at] = original{key: r.Key, value: r.Value, schemas: schemaHeaders(r)}
		}
	}
	return nil
}

func schemaHeaders(r record.Record) (headers []record.Header) {
	for _, name := range []string{schema.KeyHeader, schema.ValueHeader} {
		if value := r.Headers.Last(name); value != nil {
			headers = append(headers, record.Header{Key: name, Value: value})
		}
	}
	return headers
}

// batchAt returns the first batch that ends at or after an offset, or nil if the log has none or starts later.
func (s *source) batchAt(offset int64) (record.Batch, error) {
	offsets, err := s.partition.Offsets()
	if err != nil {
		return nil, err
	}
	// A new leader's high watermark may still be below the record, which was committed when it was delivered.
	slice, err := s.partition.Read(offset, offsets.End, 1, true)
	if _, gone := errors.AsType[*storage.OutOfRangeError](err); gone {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	buf, err := slice.ReadBytes(nil)
	if err != nil || len(buf) == 0 {
		return nil, err
	}
	b, _, err := record.Next(buf)
	if err == nil {
		err = b.Check()
	}
	if err != nil {
		s.partition.Suspect(offset) // another replica may have an intact copy
	}
	return b, err
}
