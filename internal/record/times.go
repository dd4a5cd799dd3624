package record

import (
	"encoding/binary"
	"fmt"
	"math"
)

// CheckTimes checks the timestamps of a batch that CheckProduced has accepted, for a topic with CreateTime. It also corrects the
// greatest timestamp in the header, and the CRC. Time indexes, retention and searches need it, and some clients write none, or
// that of the last record, or that of the records with a timestamp of their own.
//
// In an uncompressed batch it reads the first bytes of each record, which is cheap. It does not decompress a batch. open reports
// that CheckRecords must do that, because the header cannot be right, or the records may exceed l.
func (b Batch) CheckTimes(l Limits) (open bool, err error) {
	if b.Codec() != None {
		return b.doubtful() || l.MinTimestamp != 0 || l.MaxTimestamp != 0 && b.MaxTimestamp() > l.MaxTimestamp, nil
	}
	least, greatest, err := b.Times(b.Payload())
	if err != nil {
		return false, err
	}
	b.SetTimes(greatest)
	return l.MinTimestamp != 0 && least < l.MinTimestamp || l.MaxTimestamp != 0 && greatest > l.MaxTimestamp, nil
}

// SetTimes sets the greatest timestamp in the header to that of the records, and the CRC if it has changed. It also removes
// LogAppendTime, which a producer may not set, and an epoch without a producer id, which would mark the timestamp as doubtful.
func (b Batch) SetTimes(greatest int64) {
	if greatest == b.MaxTimestamp() && b.TimestampType() == CreateTime && !b.hasStrayEpoch() {
		return
	}
	if b.hasStrayEpoch() {
		binary.BigEndian.PutUint16(b[atProducerEpoch:], math.MaxUint16)
	}
	b[atAttributes+1] &^= logAppendTimeBit
	b.SetMaxTimestamp(greatest)
}

// Dated reports whether the greatest timestamp in the header can be that of the records. There must be one. If a client has
// written it, it must not be before that of the first record, and not come from a client that is known to leave out records.
func (b Batch) Dated() bool {
	most := b.MaxTimestamp()
	return most >= 0 && (b.TimestampType() == LogAppendTime || b.isCompacted() || most >= b.BaseTimestamp() && !b.hasStrayEpoch())
}

// isCompacted reports whether a Compactor has written the header: records are missing, or it has a delete horizon.
func (b Batch) isCompacted() bool { return b.HasDeleteHorizon() || b.Count() <= b.LastOffsetDelta() }

// hasStrayEpoch reports whether kafkajs has made the batch. Its greatest timestamp is that of the records with a timestamp of their
// own; the other records have the time at which they were sent.
func (b Batch) hasStrayEpoch() bool {
	return !b.HasProducerID() && b.ProducerEpoch() >= 0
}

// doubtful reports whether the greatest timestamp of a produced batch cannot be right.
func (b Batch) doubtful() bool {
	return !b.Dated() || b.TimestampType() == LogAppendTime || b.BaseTimestamp() < 0 || b.Count() == 1 && b.MaxTimestamp() != b.BaseTimestamp()
}

// Times returns the least and the greatest timestamp of the records, p as Open has returned them. Those without one do not count. Of a
// record it reads the length and the timestamp.
func (b Batch) Times(p []byte) (least, greatest int64, err error) {
	least, greatest = math.MaxInt64, NoTimestamp
	base, count, i := b.BaseTimestamp(), b.Count(), 0
	for n := range count {
		length, at := shortVarint(p, i)
		delta, behind := shortVarint(p, at+1) // behind the attributes
		if at < 0 || length <= 0 || length > int64(len(p)-at) || behind < 0 || behind > at+int(length) {
			return 0, 0, fmt.Errorf("%w: record %d of %d exceeds the remaining data", ErrInvalidRecord, n, count)
		}
		i = at + int(length)
		if ts := base + delta; ts != NoTimestamp {
			least, greatest = min(least, ts), max(greatest, ts)
		}
	}
	if i < len(p) {
		return 0, 0, fmt.Errorf("%w: %d bytes follow the last of %d records", ErrInvalidRecord, len(p)-i, count)
	}
	return least, greatest, nil
}

// shortVarint is varlong, made for numbers of one or two bytes.
func shortVarint(p []byte, i int) (v int64, next int) {
	if uint(i) < uint(len(p)-1) && len(p) > 0 {
		u := uint64(p[i])
		if u < 0x80 {
			return int64(u>>1) ^ -int64(u&1), i + 1
		}
		if c := uint64(p[i+1]); c < 0x80 {
			u = u&0x7f | c<<7
			return int64(u>>1) ^ -int64(u&1), i + 2
		}
	}
	return varlong(p, i)
}
