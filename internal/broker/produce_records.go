package broker

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/broker/validation"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Most batches are appended without a look at their records (docs/development/adr/0002-batches-are-not-opened.md). This file opens the
// others, which means that it decompresses them and reads their records: batches for topics with produce.validation=records
// or schema validation, for compacted topics, whose records need keys, batches with another compression than compression.type,
// and compressed ones whose header cannot be right about time. It runs on the connection's reader. As many batches are open at
// once as there are processors, which bounds the memory that decompression bombs can take.

// openFreely is how many bytes a batch may hold to be opened beside others. Of larger ones, one is open at a time.
const openFreely = 4 << 20

// open returns the decompressed records of a batch. The caller calls done when it does not need them any more. open does not
// wait for memory of the account, because its callers hold read buffers from there, and would wait for each other.
func (b *Broker) open(batch record.Batch, limit int) (p []byte, done func(), err error) {
	p, err = batch.Open(min(limit, openFreely))
	if !errors.Is(err, record.ErrLimit) || limit <= openFreely {
		return p, func() {}, err
	}
	if err := b.openLargeBatches.Take(b.ctx, 1, 0, memory.Small); err != nil {
		return nil, nil, err
	}
	most := int64(min(limit, record.MaxDecompressed))
	b.o.Memory.Force(most)
	b.noteGarbage(2 * openFreely)
	done = func() {
		made := most
		if err == nil {
			made = int64(len(p))
		}
		p = nil
		b.noteGarbage(2 * made) // a buffer that has grown leaves as much garbage as it is long
		b.o.Memory.Give(most)
		b.openLargeBatches.Give(1)
	}
	if p, err = batch.Open(limit); err != nil {
		done()
	}
	return p, done, err
}

// checkRecords opens a batch that has passed CheckProduced if that is needed, checks its records, and returns the batch to
// append. Like Kafka it corrects a wrong greatest timestamp in the header, because the time index is made from it.
func (s *session) checkRecords(r *produceRequest, topic string, t *config.Topic, l record.Limits, b record.Batch) (record.Batch, error) {
	codec, level := targetCodec(t, b.Codec())
	if codec == b.Codec() && !t.ChecksRecords() && !validation.Enabled(t) {
		if t.LogAppendTime() {
			return b, nil
		}
		if open, err := b.CheckTimes(l); err != nil || !open {
			return b, err
		}
	}
	if s.pending.rebuilt > 0 && s.b.o.Memory.Pressed() {
		s.appendGroups() // and hold nothing while others have their turn
	}
	if err := s.b.openBatches.Take(s.b.ctx, 1, 0, memory.Small); err != nil {
		return nil, err
	}
	defer s.b.openBatches.Give(1)
	p, done, err := s.b.open(b, int(t.MaxDecompressedBytes))
	if err != nil {
		return nil, err
	}
	defer done()
	greatest, err := b.CheckRecords(p, l, t.Compacted())
	if err == nil && validation.Enabled(t) {
		err = s.checkSchemas(r, topic, t, b, p)
	}
	if err != nil {
		return nil, err
	}
	b.SetTimes(greatest)
	if codec == b.Codec() {
		return b, nil
	}
	rebuilt, err := b.Recompressed(p, codec, level)
	if err == nil && len(rebuilt) > int(t.MaxMessageBytes) {
		err = fmt.Errorf("%w: %d bytes after %s compression, but the topic allows %d (max.message.bytes)",
			record.ErrTooLarge, len(rebuilt), codec, t.MaxMessageBytes)
	}
	if err != nil {
		return nil, err
	}
	s.b.o.Memory.Force(int64(len(rebuilt)))
	s.pending.rebuilt += len(rebuilt)
	return rebuilt, nil
}

// targetCodec returns the compression of a batch in the log of a topic. If that is the producer's own codec, the level has no
// meaning.
func targetCodec(t *config.Topic, producer record.Codec) (record.Codec, int) {
	switch t.CompressionType {
	case "uncompressed":
		return record.None, record.DefaultLevel
	case "gzip":
		return record.Gzip, int(t.CompressionGzipLevel)
	case "lz4":
		return record.Lz4, int(t.CompressionLZ4Level)
	case "zstd":
		return record.Zstd, int(t.CompressionZstdLevel)
	case "snappy":
		return record.Snappy, record.DefaultLevel
	default:
		return producer, record.DefaultLevel
	}
}

// recordErrors names the records for which a batch was refused, if they are known.
func recordErrors(err error) []wire.RecordError {
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) {
		return nil
	}
	list := make([]wire.RecordError, len(rejected.Records))
	for i, r := range rejected.Records {
		list[i] = wire.RecordError{Index: r.Index, Message: r.Why}
	}
	return list
}
