package replication

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"sync/atomic"
	"time"

	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

const (
	// maxRecords bounds the records of a message, to reject nonsensical sizes. A single batch can be this
	// large.
	maxRecords = math.MaxInt32
	// checkEvery is how many bytes of records are read before they are validated. Bytes that have just arrived
	// are in the CPU cache, where their checksum takes less than half the time.
	checkEvery = 128 << 10
)

// reader reads the responses of a stream in sequence.
type reader struct {
	conn     net.Conn
	probe    func(quiet time.Duration)                      // probes a leader that has been quiet for the given time
	redeem   func(t *replicav1.Ticket, payload []byte) bool // see Relay.Redeem
	in       *bufio.Reader
	buffers  *buffers
	buf      []byte // the buffer of the last message, for reuse
	response response

	// reads is incremented before and after each read of the connection, so it is odd while the reader waits.
	reads atomic.Uint64
}

// busy reports whether the reader has received data since the call that set mark, or is occupied with data.
func (r *reader) busy(mark *uint64) bool {
	before := *mark
	*mark = r.reads.Load()
	return *mark != before || *mark%2 == 0
}

func newReader(c net.Conn, b *buffers, probe func(time.Duration)) *reader {
	r := &reader{conn: c, buffers: b, probe: probe}
	r.in = bufio.NewReaderSize(r, streamBuffer)
	return r
}

// Read implements io.Reader. It times out on a silent leader, but probes it first: if the other end of the
// connection is gone, the probe causes a TCP reset, and a new stream can be opened immediately.
func (r *reader) Read(p []byte) (int, error) {
	r.reads.Add(1)
	defer r.reads.Add(1)
	for waited := probeAfter; ; waited += probeAfter {
		_ = r.conn.SetReadDeadline(time.Now().Add(probeAfter))
		n, err := r.conn.Read(p)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || waited >= silence {
			return n, err
		}
		r.probe(waited)
	}
}

// next returns the next response, which must be released before the following call. share is the stream's part
// of the memory for records.
func (r *reader) next(ctx context.Context, share int) (*response, error) {
	var err error
	if r.buf, err = readMessage(r.in, &r.response.message, r.buf); err == nil {
		err = r.readRecords(ctx, share)
	}
	if err != nil {
		r.release(&r.response)
		return nil, err
	}
	return &r.response, nil
}

// release frees the memory of a response's records.
func (r *reader) release(a *response) {
	r.buffers.put(a.buffer)
	clear(a.parts)
	clear(a.batches)
	a.buffer = nil
}

func (r *reader) readRecords(ctx context.Context, share int) (err error) {
	a := &r.response
	size := a.layOut()
	switch {
	case size == 0:
		return nil
	case size > maxRecords:
		return fmt.Errorf("replication: %d bytes of records exceed the limit of %d", size, maxRecords)
	}
	if a.buffer, err = r.buffers.get(ctx, size, share); err != nil {
		return err
	}
	for i := range a.parts {
		if err := r.readPart(&a.parts[i], a.message.GetPartitions()[i].GetTickets()); err != nil {
			return err
		}
	}
	return nil
}

// readRange reads a range of the buffer from the stream, and validates the batches of p that it completes.
func (r *reader) readRange(p *part, from, to int) error {
	a := &r.response
	for read := from; read < to; {
		n := min(checkEvery, to-read)
		if _, err := io.ReadFull(r.in, a.buffer[read:read+n]); err != nil {
			return err
		}
		read += n
		a.check(p, read)
	}
	return nil
}
