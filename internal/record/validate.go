package record

import (
	"encoding/binary"
	"fmt"
	"math"
)

// maxRejected bounds the records that a RejectedError names.
const maxRejected = 100

// RejectedError names the records of an intact batch that its topic does not accept. It wraps ErrInvalidTimestamp if one is
// refused for its timestamp, else ErrInvalidRecord.
type RejectedError struct {
	Records []Rejected // in their order, the first of them
	Count   int        // of all
	kind    error
}

// Rejected is one record of a RejectedError.
type Rejected struct {
	Index int32 // in the batch, from 0
	Why   string
}

// Error implements error.
func (e *RejectedError) Error() string {
	first := e.Records[0]
	return fmt.Sprintf("%v: %d records were rejected; the first is record %d: %s", e.kind, e.Count, first.Index, first.Why)
}

// Unwrap returns ErrInvalidTimestamp or ErrInvalidRecord.
func (e *RejectedError) Unwrap() error { return e.kind }

// CheckRecords returns an error unless the records of a batch that CheckProduced has accepted may be appended. p is the result of
// Open. It checks their structure as Walk does. Their timestamps must be within l, and with keys each must have a key. It returns
// the greatest timestamp, because that in the header may be wrong.
func (b Batch) CheckRecords(p []byte, l Limits, keys bool) (int64, error) {
	greatest, index := NoTimestamp, int32(0)
	var rejected *RejectedError
	base := b.BaseTimestamp()
	err := b.walk(p, func(r Record, _ []byte) error {
		ts := base + r.TimestampDelta
		if why, kind := l.refuses(ts, keys && r.Key == nil); kind != nil {
			rejected = rejected.add(index, why, kind)
		}
		greatest = max(greatest, ts)
		index++
		return nil
	})
	if err != nil {
		return 0, err
	}
	if rejected != nil {
		return 0, rejected
	}
	return greatest, nil
}

// CheckEach returns a *RejectedError that names the records for which check returns a reason, or nil if there are none. p is
// the result of Open. An error of check ends the walk, and is returned.
func (b Batch) CheckEach(p []byte, check func(Record) (why string, err error)) error {
	var rejected *RejectedError
	index := int32(0)
	err := b.walk(p, func(r Record, _ []byte) error {
		why, err := check(r)
		if why != "" {
			rejected = rejected.add(index, why, ErrInvalidRecord)
		}
		index++
		return err
	})
	if err == nil && rejected != nil {
		return rejected
	}
	return err
}

// refuses returns why a record is not allowed, if it is not.
func (l *Limits) refuses(ts int64, keyless bool) (why string, kind error) {
	switch {
	case keyless:
		return "the record has no key, but the topic is compacted (cleanup.policy)", ErrInvalidRecord
	case ts == NoTimestamp:
		return "", nil
	case l.MinTimestamp != 0 && ts < l.MinTimestamp:
		return fmt.Sprintf("timestamp %d is before %d, the earliest allowed now (message.timestamp.before.max.ms)", ts, l.MinTimestamp), ErrInvalidTimestamp
	case l.MaxTimestamp != 0 && ts > l.MaxTimestamp:
		return fmt.Sprintf("timestamp %d is after %d, the latest allowed now (message.timestamp.after.max.ms)", ts, l.MaxTimestamp), ErrInvalidTimestamp
	}
	return "", nil
}

// rejectAll refuses every record for its timestamp.
func (b Batch) rejectAll(why string) error {
	e := &RejectedError{kind: ErrInvalidTimestamp, Count: int(b.Count())}
	for i := range min(b.Count(), maxRejected) {
		e.Records = append(e.Records, Rejected{Index: i, Why: why})
	}
	return e
}

func (e *RejectedError) add(index int32, why string, kind error) *RejectedError {
	if e == nil {
		e = &RejectedError{kind: kind}
	}
	if kind == ErrInvalidTimestamp {
		e.kind = kind
	}
	e.Count++
	if len(e.Records) < maxRejected {
		e.Records = append(e.Records, Rejected{Index: index, Why: why})
	}
	return e
}

// SetMaxTimestamp writes the greatest timestamp, and the CRC anew.
func (b Batch) SetMaxTimestamp(ms int64) {
	binary.BigEndian.PutUint64(b[atMaxTimestamp:], uint64(ms))
	b.setCRC()
}

// Recompressed returns a copy of the batch with its records compressed by codec at a level. p is the result of Open. Only the
// codec, the length and the CRC in the header change.
func (b Batch) Recompressed(p []byte, codec Codec, level int) (Batch, error) {
	dst := make([]byte, HeaderSize, HeaderSize+len(b))
	copy(dst, b[:HeaderSize])
	dst, err := AppendCompressedLevel(dst, codec, level, p)
	if err != nil {
		return nil, err
	}
	if len(dst)-Overhead > math.MaxInt32 {
		return nil, fmt.Errorf("%w: %d bytes", ErrTooLarge, len(dst))
	}
	binary.BigEndian.PutUint32(dst[atLength:], uint32(len(dst)-Overhead))
	dst[atAttributes+1] = dst[atAttributes+1]&^codecMask | byte(codec)
	batch := Batch(dst)
	batch.setCRC()
	return batch, nil
}
