package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Errors of batches. Functions return errors that wrap one of these and say more.
var (
	// ErrIncomplete: the bytes end before the batch does. They may be a part of a file that is being written, or of a response.
	ErrIncomplete = errors.New("record: incomplete batch")
	// ErrCorrupt: lengths or CRC do not fit the bytes.
	ErrCorrupt = errors.New("record: corrupt batch")
	// ErrUnsupportedMagic: a format other than v2.
	ErrUnsupportedMagic = errors.New("record: unsupported batch format")
	// ErrUnsupportedCodec: a compression that is unknown or not allowed here.
	ErrUnsupportedCodec = errors.New("record: unsupported compression")
	// ErrTooLarge: more bytes than the topic allows.
	ErrTooLarge = errors.New("record: batch too large")
	// ErrInvalidRecord: an intact batch that no producer may send.
	ErrInvalidRecord = errors.New("record: invalid batch")
	// ErrInvalidTimestamp: timestamps outside what the topic allows.
	ErrInvalidTimestamp = errors.New("record: invalid timestamp")
	// ErrLimit: the records, decompressed, are larger than the caller allows.
	ErrLimit = errors.New("record: decompressed records exceed the limit")
)

// SizePrefix is how many bytes Size needs.
const SizePrefix = atMagic + 1

// Size returns the length of the batch that begins with p. It needs SizePrefix bytes of it, else the error is ErrIncomplete. The
// error is ErrCorrupt for an impossible length, and ErrUnsupportedMagic for an old format.
func Size(p []byte) (int, error) {
	if len(p) < SizePrefix {
		return 0, ErrIncomplete
	}
	n := int32(binary.BigEndian.Uint32(p[atLength:]))
	if p[atMagic] != Magic {
		return 0, fmt.Errorf("%w: magic %d, expected %d", ErrUnsupportedMagic, int8(p[atMagic]), Magic)
	}
	if n < HeaderSize-Overhead {
		return 0, fmt.Errorf("%w: the length field is %d, but the minimum is %d", ErrCorrupt, n, HeaderSize-Overhead)
	}
	return Overhead + int(n), nil
}

// Next cuts the first batch off p by its length field and checks nothing else.
// At the end of p it returns io.EOF, before the end of a batch ErrIncomplete.
func Next(p []byte) (b Batch, rest []byte, err error) {
	if len(p) == 0 {
		return nil, nil, io.EOF
	}
	n, err := Size(p)
	if err != nil {
		return nil, p, err
	}
	if n > len(p) {
		return nil, p, ErrIncomplete
	}
	return Batch(p[:n:n]), p[n:], nil
}

// Check returns an error unless b is one whole, intact batch of a log. It checks length, magic, CRC-32C, count and offsets. A
// compacted log has batches with fewer records than offsets, or with none.
func (b Batch) Check() error {
	if err := b.checkShape(); err != nil {
		return err
	}
	if crc := b.ComputeCRC(); crc != b.CRC() {
		return b.badCRC(crc)
	}
	if n, last := b.Count(), b.LastOffsetDelta(); n < 0 || last < 0 || last < n-1 {
		return fmt.Errorf("%w: %d records, last offset delta %d", ErrCorrupt, n, last)
	}
	return nil
}

// checkShape returns an error unless b is as long as its header says, and of format v2.
func (b Batch) checkShape() error {
	n, err := Size(b)
	switch {
	case err != nil:
		return err
	case n > len(b):
		return ErrIncomplete
	case n < len(b):
		return fmt.Errorf("%w: %d bytes, but the header declares %d", ErrCorrupt, len(b), n)
	}
	return nil
}

func (b Batch) badCRC(computed uint32) error {
	return fmt.Errorf("%w: CRC-32C is %08x, but the header has %08x", ErrCorrupt, computed, b.CRC())
}

// Limits are the rules of a topic, and of a request's version, for produced batches.
// The zero value sets none.
type Limits struct {
	// MaxBytes is max.message.bytes, the greatest length of a batch.
	MaxBytes int
	// MinTimestamp and MaxTimestamp bound the producer's timestamps in milliseconds, for CheckTimes and CheckRecords.
	MinTimestamp, MaxTimestamp int64
	// NoLogAppendTime refuses batches whose timestamp type is LogAppendTime. It is for topics with that type, where only the broker
	// may set it.
	NoLogAppendTime bool
	// NoZstd refuses zstd: Produce requests before version 7 may not carry it.
	NoZstd bool
}

// CheckProduced returns an error unless the records of one partition in a Produce request may be appended. They must be exactly
// one intact batch of format v2 within l, not a control batch, with as many records as offsets, and no more than its bytes can
// hold. It does not parse the records: CheckTimes checks the timestamps, and CheckRecords the records.
//
// The base offset and the leader epoch are ignored, because the broker sets them.
func (b Batch) CheckProduced(l Limits) error {
	if err := b.checkOne(); err != nil {
		return err
	}
	if l.MaxBytes > 0 && len(b) > l.MaxBytes {
		return fmt.Errorf("%w: %d bytes, but the topic allows %d (max.message.bytes)", ErrTooLarge, len(b), l.MaxBytes)
	}
	if crc := b.ComputeCRC(); crc != b.CRC() {
		return b.badCRC(crc)
	}
	return b.checkClaims(l)
}

// checkOne returns an error unless b is exactly one batch.
func (b Batch) checkOne() error {
	if len(b) == 0 {
		return fmt.Errorf("%w: the request has no batch for the partition", ErrInvalidRecord)
	}
	n, err := Size(b)
	switch {
	case errors.Is(err, ErrIncomplete), err == nil && n > len(b):
		return fmt.Errorf("%w: %d bytes are not a complete batch", ErrCorrupt, len(b))
	case err != nil:
		return err
	case n < len(b):
		return fmt.Errorf("%w: %d bytes follow the batch; a request may hold only one batch per partition", ErrInvalidRecord, len(b)-n)
	}
	return nil
}

// checkClaims returns an error if the header of an intact batch has a value that is impossible, or that no producer may send.
func (b Batch) checkClaims(l Limits) error {
	codec, count, attributes := b.Codec(), b.Count(), b[atAttributes+1]
	switch {
	case attributes&controlBit != 0:
		return fmt.Errorf("%w: clients may not write control batches", ErrInvalidRecord)
	case count <= 0 || count-1 != b.LastOffsetDelta():
		return fmt.Errorf("%w: %d records, last offset delta %d", ErrInvalidRecord, count, b.LastOffsetDelta())
	case codec > Zstd:
		return fmt.Errorf("%w: codec %d", ErrUnsupportedCodec, codec)
	case codec == Zstd && l.NoZstd:
		return fmt.Errorf("%w: zstd requires Produce version 7 or later", ErrUnsupportedCodec)
	case int(count) > codec.most(len(b)-HeaderSize)/MinRecordSize:
		return fmt.Errorf("%w: %d records cannot fit in %d bytes of %s data", ErrInvalidRecord, count, len(b)-HeaderSize, codec)
	case attributes&logAppendTimeBit != 0 && l.NoLogAppendTime:
		return b.rejectAll("the batch has timestamp type LogAppendTime, which only the broker may set (message.timestamp.type)")
	}
	return b.checkProducer(attributes&transactionalBit != 0)
}

// most returns how many bytes of records n bytes of a codec can hold.
func (c Codec) most(n int) int {
	// The greatest compression ratio of each codec.
	const gzipExpansion, zstdExpansion = 1032, zstdBlock / 4
	switch c {
	case Gzip:
		n *= gzipExpansion
	case Snappy:
		n *= snappyExpansion
	case Lz4:
		n *= lz4Expansion
	case Zstd:
		n *= zstdExpansion
	case None:
		return n
	}
	return min(n, MaxDecompressed)
}

// checkProducer returns an error unless producer id, epoch and sequence go together.
func (b Batch) checkProducer(transactional bool) error {
	id := b.ProducerID()
	switch {
	case id < 0 && transactional:
		return fmt.Errorf("%w: transactional batch without a producer id", ErrInvalidRecord)
	case id >= 0 && (b.BaseSequence() < 0 || b.ProducerEpoch() < 0):
		return fmt.Errorf("%w: producer id %d with epoch %d and sequence %d", ErrInvalidRecord, id, b.ProducerEpoch(), b.BaseSequence())
	}
	return nil
}
