package replication

import (
	"errors"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// Relay has the batches that have reached followers through the object store. See package relay.
type Relay interface {
	// Tickets returns the tickets for those batches in records that a follower has staged, in log order.
	Tickets(p *replica.Partition, follower int32, records storage.Slice) []*replicav1.Ticket
	// Sent counts the bytes of batches that went to a follower directly, and those that its tickets have replaced.
	Sent(follower int32, direct, stored int)
	// Redeem fills payload with the bytes that a leader's ticket names. It reports false if they are not staged.
	Redeem(leader int32, t *replicav1.Ticket, payload []byte) bool
}

var errTicket = errors.New("replication: a ticket does not fit into its partition's records")

// appendUnstaged appends the parts of records for which there is no ticket, and takes over their release.
func appendUnstaged(parts []storage.Slice, records storage.Slice, tickets []*replicav1.Ticket) []storage.Slice {
	if len(tickets) == 0 {
		return append(parts, records)
	}
	defer records.Release()
	from := 0
	for _, t := range tickets {
		at := int(t.GetAt())
		if at > from {
			parts = append(parts, records.Part(from, at))
		}
		from = at + record.Batch(t.GetHeader()).Length()
	}
	if from < records.Len {
		parts = append(parts, records.Part(from, records.Len))
	}
	return parts
}

// readPart fills a partition's range of the buffer from the stream and from the staged batches.
func (r *reader) readPart(p *part, tickets []*replicav1.Ticket) error {
	a, read := &r.response, p.begin
	for _, t := range tickets {
		header, at := record.Batch(t.GetHeader()), p.begin+int(t.GetAt())
		if len(header) != record.HeaderSize || header.Length() < len(header) || at < read || header.Length() > p.end-at {
			return errTicket
		}
		if err := r.readRange(p, read, at); err != nil {
			return err
		}
		read = at + header.Length()
		copy(a.buffer[at:], header)
		// The next fetch starts at a batch that is not staged, and the leader then sends its bytes.
		p.incomplete = !r.redeem(t, a.buffer[at+len(header):read]) || p.incomplete
		a.check(p, read)
	}
	return r.readRange(p, read, p.end)
}
