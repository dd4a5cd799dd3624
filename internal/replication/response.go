package replication

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/record"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// cacheLine is the size of a CPU cache line. A copy is a quarter faster if its source and destination have the
// same alignment within one.
const cacheLine = 64

// response is a Records message from the leader, with the records that follow it.
type response struct {
	message replicav1.Records
	bytes   int    // total size of the records
	buffer  []byte // the records of all partitions, in message order
	batches []record.Batch
	parts   []part // one per partition of the message
}

// part is one partition's share of a response.
type part struct {
	begin, end int            // the range of its records in the buffer
	checked    int            // the end of the validated batches in the buffer
	batches    []record.Batch // the validated batches
	err        error          // why the next batch is invalid
	incomplete bool           // the next batch has a ticket, but is not staged
}

// layOut assigns each partition's records a range in the buffer, and returns the buffer's size. Large ranges
// get the alignment that they have in the leader's file. A replica with the same segments has that alignment
// too, so both copies are fast.
func (a *response) layOut() (size int) {
	a.parts, a.batches, a.bytes = a.parts[:0], a.batches[:0], 0
	for _, p := range a.message.GetPartitions() {
		n := int(p.GetBytes())
		if n >= streamBuffer {
			size += (int(p.GetPosition()) - size) & (cacheLine - 1)
		}
		a.parts = append(a.parts, part{begin: size, end: size + n, checked: size})
		size, a.bytes = size+n, a.bytes+n
	}
	return size
}

// check validates the complete batches of a part, once the buffer is filled up to read. The earlier parts must
// have been checked.
func (a *response) check(p *part, read int) {
	first := len(a.batches) - len(p.batches)
	for p.err == nil && !p.incomplete && p.checked < read {
		b, _, err := record.Next(a.buffer[p.checked:read])
		if errors.Is(err, record.ErrIncomplete) && read < p.end {
			return
		}
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			p.err = err
			return
		}
		a.batches = append(a.batches, b)
		p.batches, p.checked = a.batches[first:], p.checked+len(b)
	}
}
