package record

import (
	"errors"
	"fmt"
	"iter"
)

// Record is one record of a batch. Key, Value and Headers are views: of the batch
// if it is not compressed, else of the buffer into which it was decompressed.
type Record struct {
	// TimestampDelta is added to the batch's BaseTimestamp; Batch.Timestamp does it.
	TimestampDelta int64
	// OffsetDelta is added to the batch's BaseOffset.
	OffsetDelta int32
	// Key and Value are nil if null, which is not the same as empty.
	Key, Value []byte
	Headers    Headers
}

// Header is a key and a value that travel with a record.
type Header struct {
	Key   string
	Value []byte // nil if null
}

// Headers are the headers of a record, encoded: a view, like a Batch. They were
// checked when the record was read.
type Headers struct {
	count int
	bytes []byte
}

// Len returns how many there are.
func (h Headers) Len() int { return h.count }

// All yields them in their order.
func (h Headers) All() iter.Seq[Header] {
	return func(yield func(Header) bool) {
		i := 0
		for range h.count {
			var key, value []byte
			key, i = sized(h.bytes, i)
			value, i = sized(h.bytes, i)
			if i < 0 || !yield(Header{Key: string(key), Value: value}) {
				return
			}
		}
	}
}

// Last returns the value of the last header with a key. It is nil if there is no such header, or if its value is null.
func (h Headers) Last(key string) (value []byte) {
	i := 0
	for range h.count {
		var k, v []byte
		k, i = sized(h.bytes, i)
		if v, i = sized(h.bytes, i); string(k) == key {
			value = v
		}
	}
	return value
}

// errStop ends a Walk whose consumer wants no more.
var errStop = errors.New("record: stop")

// Records yields the records of the batch; an error ends the iteration. It first decompresses the whole batch. The error is
// ErrLimit if that takes more than limit bytes, and ErrInvalidRecord if the batch cannot be decompressed or its records are
// damaged. It does not check the CRC; Check does.
func (b Batch) Records(limit int) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		err := b.Walk(limit, func(r Record) error {
			if !yield(r, nil) {
				return errStop
			}
			return nil
		})
		if err != nil && err != errStop {
			yield(Record{}, err)
		}
	}
}

// Walk reads all records and checks their structure: the lengths, the number of records in the header, and that offsets ascend
// and stay within the batch. Nothing may follow the last record. It calls visit, unless nil, for each record, and ends with the
// first error. It decompresses and fails as Records does.
func (b Batch) Walk(limit int, visit func(Record) error) error {
	p, err := b.Open(limit)
	if err != nil {
		return err
	}
	return b.walk(p, func(r Record, _ []byte) error {
		if visit == nil {
			return nil
		}
		return visit(r)
	})
}

// Open returns the records as they are encoded, decompressed if they are compressed. It fails as Records does.
func (b Batch) Open(limit int) ([]byte, error) {
	p := b.Payload()
	if codec := b.Codec(); codec != None && len(p) > 0 { // compaction may leave a batch of nothing
		return Decompress(codec, p, limit)
	}
	return p, nil
}

// walk is Walk over what Open has returned; visit gets the bytes of each record, too.
func (b Batch) walk(p []byte, visit func(r Record, whole []byte) error) error {
	last, at := int32(-1), 0
	for i := range b.Count() {
		r, next := encoded(p, at)
		switch {
		case next < 0:
			return fmt.Errorf("%w: record %d of %d: %s", ErrInvalidRecord, i, b.Count(), faultOf(next))
		case r.OffsetDelta <= last || r.OffsetDelta > b.LastOffsetDelta():
			return fmt.Errorf("%w: record %d of %d: offset delta %d follows %d, and the batch's last offset delta is %d",
				ErrInvalidRecord, i, b.Count(), r.OffsetDelta, last, b.LastOffsetDelta())
		}
		last = r.OffsetDelta
		if err := visit(r, p[at:next]); err != nil {
			return err
		}
		at = next
	}
	if at < len(p) {
		return fmt.Errorf("%w: %d bytes follow the last of %d records", ErrInvalidRecord, len(p)-at, b.Count())
	}
	return nil
}

// The functions below read an encoded value of p. They get its index i and return the index of the next value. After an error
// they return one of these faults, and a function that gets a fault returns it. So only the last index must be checked, and it
// has the first error.
const (
	endlessVarint = -1 - iota
	longVarlong
	longVarint
	negativeLength
	lengthBeyondEnd
	emptyRecord
	headerCount
	headerWithoutKey
	bytesBehindHeaders
)

// faultOf returns the error of a fault.
func faultOf(i int) string {
	return [...]string{
		"unterminated varint", "varint exceeds 64 bits", "varint exceeds 32 bits", "negative length", "length exceeds the remaining data",
		"empty record", "invalid header count", "header without a key", "trailing bytes after the headers",
	}[-1-i]
}

// varlong takes a zigzag varint of at most 64 bits.
func varlong(p []byte, i int) (v int64, next int) {
	if i < 0 {
		return 0, i
	}
	var u uint64
	for shift := 0; i < len(p); shift += 7 {
		c := p[i]
		i++
		if shift == 63 && c > 1 {
			return 0, longVarlong
		}
		u |= uint64(c&0x7f) << shift
		if c < 0x80 {
			return int64(u>>1) ^ -int64(u&1), i
		}
	}
	return 0, endlessVarint
}

// varint takes a zigzag varint of at most 32 bits.
func varint(p []byte, i int) (v int32, next int) {
	long, next := varlong(p, i)
	if next >= 0 && (int64(int32(long)) != long || next-i > 5) {
		return 0, longVarint
	}
	return int32(long), next
}

// sized takes a length and so many bytes; nil for the length -1.
func sized(p []byte, i int) (b []byte, next int) {
	n, i := varint(p, i)
	switch {
	case i < 0 || n == -1:
		return nil, i
	case n < 0:
		return nil, negativeLength
	case int(n) > len(p)-i:
		return nil, lengthBeyondEnd
	}
	next = i + int(n)
	return p[i:next:next], next
}

// encoded takes a record, which must fill its length.
func encoded(p []byte, i int) (r Record, next int) {
	p, next = sized(p, i)
	if next < 0 {
		return Record{}, next
	}
	if len(p) == 0 {
		return Record{}, emptyRecord
	}
	i = 1 // behind the attributes: no bit of theirs has a meaning yet
	r.TimestampDelta, i = varlong(p, i)
	r.OffsetDelta, i = varint(p, i)
	r.Key, i = sized(p, i)
	r.Value, i = sized(p, i)
	r.Headers, i = headers(p, i)
	switch {
	case i < 0:
		return Record{}, i
	case i < len(p):
		return Record{}, bytesBehindHeaders
	}
	return r, next
}

// headers takes and checks the headers of a record without keeping them.
func headers(p []byte, i int) (h Headers, next int) {
	n, i := varint(p, i)
	if i < 0 {
		return Headers{}, i
	}
	if n < 0 || int(n) > (len(p)-i)/2 { // the smallest header is two lengths
		return Headers{}, headerCount
	}
	next = i
	for range n {
		var key []byte
		if key, next = sized(p, next); key == nil && next >= 0 {
			return Headers{}, headerWithoutKey
		}
		if _, next = sized(p, next); next < 0 {
			return Headers{}, next
		}
	}
	return Headers{count: int(n), bytes: p[i:next]}, next
}
