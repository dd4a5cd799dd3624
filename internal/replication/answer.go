package replication

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/record"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// cacheLine is the unit in which processors copy. A copy is a quarter faster if its source and its destination begin at the same place in one.
const cacheLine = 64

// answer is a message of the leader with its records.
type answer struct {
	message replicav1.Records
	bytes   int    // of records
	buffer  []byte // has the records of all partitions, in their order
	batches []record.Batch
	parts   []part // for each partition of the message
}

// part is what an answer has of one partition.
type part struct {
	begin, end int            // of its records in the buffer
	checked    int            // where batches end there
	batches    []record.Batch // checked
	err        error          // of the check
}

// layOut gives the records of each partition their place in the buffer, and returns how large that has to be. Many records get the alignment
// that they have in the leader's file: in a replica that has the same segments they have it too, and so both copies are fast.
func (a *answer) layOut() (size int) {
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

// check checks the batches of a part that have come, when the buffer is filled up to read. The parts before it are checked.
func (a *answer) check(p *part, read int) {
	first := len(a.batches) - len(p.batches)
	for p.err == nil && p.checked < read {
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
