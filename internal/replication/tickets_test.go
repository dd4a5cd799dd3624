package replication

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

// noRelay is a Relay that has staged nothing.
type noRelay struct{}

func (noRelay) Tickets(*replica.Partition, int32, storage.Slice) []*replicav1.Ticket { return nil }
func (noRelay) Sent(int32, int, int)                                                 {}
func (noRelay) Redeem(int32, *replicav1.Ticket, []byte) bool                         { return false }

func TestAFollowerRebuildsBatchesFromTickets(t *testing.T) {
	var batches []record.Batch
	for i := range 4 {
		build := record.NewBuilder()
		build.Add(1, nil, bytes.Repeat([]byte{byte(i)}, 100))
		batch, err := build.Build()
		if err != nil {
			t.Fatal(err)
		}
		batches = append(batches, batch)
	}
	size := len(batches[0])
	// ticket returns the ticket for a batch. Its position selects the staged payload, and -1 none.
	ticket := func(batch int, payload int64) *replicav1.Ticket {
		return &replicav1.Ticket{At: uint32(batch * size), Header: batches[batch][:record.HeaderSize], Position: payload}
	}
	for name, c := range map[string]struct {
		tickets          []*replicav1.Ticket
		batches          int
		partErr, readErr error
	}{
		"staged":              {tickets: []*replicav1.Ticket{ticket(0, 0), ticket(2, 2)}, batches: 4},
		"the first is lost":   {tickets: []*replicav1.Ticket{ticket(0, -1), ticket(2, 2)}, batches: 0},
		"a later one is lost": {tickets: []*replicav1.Ticket{ticket(0, 0), ticket(2, -1)}, batches: 2},
		"another payload":     {tickets: []*replicav1.Ticket{ticket(0, 0), ticket(2, 1)}, batches: 2, partErr: record.ErrCorrupt},
		"out of order":        {tickets: []*replicav1.Ticket{ticket(2, 2), ticket(0, 0)}, readErr: errTicket},
		"beyond the end":      {tickets: []*replicav1.Ticket{{At: uint32(4*size - 1), Header: batches[0][:record.HeaderSize]}}, readErr: errTicket},
		"a short header":      {tickets: []*replicav1.Ticket{{Header: batches[0][:20]}}, readErr: errTicket},
	} {
		t.Run(name, func(t *testing.T) {
			message, err := appendMessage(nil, &replicav1.Records{Partitions: []*replicav1.Records_Partition{
				{Bytes: uint32(4 * size), Tickets: c.tickets}, {Bytes: uint32(size)},
			}})
			if err != nil {
				t.Fatal(err)
			}
			conn, leader := net.Pipe()
			defer conn.Close()
			go func() {
				defer leader.Close()
				_, _ = leader.Write(slices.Concat(message, batches[1], batches[3], batches[0]))
			}()
			r := newReader(conn, newBuffers(1<<30), func(time.Duration) {})
			r.redeem = func(t *replicav1.Ticket, payload []byte) bool {
				return t.GetPosition() >= 0 && copy(payload, batches[t.GetPosition()].Payload()) > 0
			}
			a, err := r.next(t.Context(), leastShare)
			if !errors.Is(err, c.readErr) {
				t.Fatalf("got %v, want %v", err, c.readErr)
			}
			if err != nil {
				return
			}
			defer r.release(a)
			if p := a.parts[0]; !bytes.Equal(slices.Concat(p.batches...), slices.Concat(batches[:c.batches]...)) || !errors.Is(p.err, c.partErr) {
				t.Errorf("got %d batches and %v, want %d and %v", len(p.batches), p.err, c.batches, c.partErr)
			}
			if !bytes.Equal(slices.Concat(a.parts[1].batches...), batches[0]) {
				t.Error("the next partition lacks its batch")
			}
		})
	}
}
