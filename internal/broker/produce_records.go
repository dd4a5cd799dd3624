package broker

import (
	"errors"
	"fmt"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Most batches are appended without reading their records (docs/development/adr/0002-batches-are-not-opened.md).
// This file opens the others, which means that it decompresses them and reads their records. A batch is opened if:
//   - its topic has produce.validation=records or schema validation;
//   - its topic is compacted, so its records need keys;
//   - its compression differs from compression.type; or
//   - it is compressed, and the timestamps in its header cannot be right.
//
// This runs on the connection's reader. At most one batch per processor is open at a time, which bounds the
// memory that decompression bombs can use.

// openFreely is the largest decompressed size of a batch that is opened concurrently with others. Only one
// larger batch is open at a time.
const openFreely = 4 << 20

// open returns the decompressed records of a batch. The caller calls done when it no longer needs them.
//
// open never waits for the memory account, because its callers hold read buffers from that account and would
// deadlock.
func (b *Broker) open(batch record.Batch, limit int) (p []byte, done func(), err error) {
	p, err = batch.Open(min(limit, openFreely))
	if !errors.Is(err, record.ErrLimit) || limit <= openFreely {
		return p, func() {}, err
	}
	if err := b.openLargeBatches.Take(b.ctx, 1, 0, memory.Small); err != nil {
		return nil, nil, err
	}
	most := int64(min(limit, record.MaxDecompressed))
	b.opts.Memory.Force(most)
	b.addGarbage(2 * openFreely)
	done = func() {
		made := most
		if err == nil {
			made = int64(len(p))
		}
		p = nil
		b.addGarbage(2 * made) // count the buffer, plus as much again for the copies made while it grew
		b.opts.Memory.Give(most)
		b.openLargeBatches.Give(1)
	}
	if p, err = batch.Open(limit); err != nil {
		done()
	}
	return p, done, err
}

// checkRecords opens a batch that has passed CheckProduced, if necessary, validates its records, and returns
// the batch to append. Like Kafka, it corrects a wrong maximum timestamp in the header, because the time index
// is built from it.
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
	if s.pending.rebuilt > 0 && s.broker.opts.Memory.Pressed() {
		s.appendGroups() // free the memory of the recompressed batches before waiting on openBatches
	}
	if err := s.broker.openBatches.Take(s.broker.ctx, 1, 0, memory.Small); err != nil {
		return nil, err
	}
	defer s.broker.openBatches.Give(1)
	p, done, err := s.broker.open(b, int(t.MaxDecompressedBytes))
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
	s.broker.opts.Memory.Force(int64(len(rebuilt)))
	s.pending.rebuilt += len(rebuilt)
	return rebuilt, nil
}

// targetCodec returns the compression that a batch must have in a topic's log. The level is irrelevant if the
// codec is the producer's.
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

// recordErrors lists the records that caused a batch to be rejected, if they are known.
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
