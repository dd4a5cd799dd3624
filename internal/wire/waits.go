package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// TagQueueWaits is a tagged field of DescribeShareGroupOffsets that only Chronik has. If a group of the request has it,
// so does each partition of a group with a backoff or a delay, unless its leader does not respond.
// Its value there is QueueWaits.
const TagQueueWaits = 10_060

// QueueWaits describes the records of a share partition that are not due yet.
type QueueWaits struct {
	Records          int64
	NextDue, LastDue int64 // in milliseconds since 1970
	Full             bool  // the partition has reached share.partition.max.waiting.records
}

// Encode returns the value of TagQueueWaits.
func (q QueueWaits) Encode() []byte {
	var w Writer
	w.Int64(q.Records)
	w.Int64(q.NextDue)
	w.Int64(q.LastDue)
	var full int8
	if q.Full {
		full = 1
	}
	w.Int8(full)
	return w.B
}

// QueueWaitsTag returns the value of TagQueueWaits, and whether it is known.
func QueueWaitsTag(tags *kmsg.Tags) (q QueueWaits, ok bool) {
	value, _ := Tag(tags, TagQueueWaits)
	r := Reader{B: value}
	q = QueueWaits{Records: r.Int64(), NextDue: r.Int64(), LastDue: r.Int64(), Full: r.Int8() == 1}
	return q, r.Err() == nil
}
