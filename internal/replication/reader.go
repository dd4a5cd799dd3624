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
)

const (
	// maxRecords bounds the records of a message, against an announcement that makes no sense: a batch can be as large.
	maxRecords = math.MaxInt32
	// checkEvery is how many bytes of records are read before they are checked. What has just come is in the processor's cache: its checksum takes less
	// than half the time.
	checkEvery = 128 << 10
)

// reader reads the answers of a stream, one after the other.
type reader struct {
	conn    net.Conn
	greet   func(quiet time.Duration) // says something to a leader that has been quiet for so long
	in      *bufio.Reader
	buffers *buffers
	buf     []byte // of the last message
	answer  answer

	// reads is incremented before and after each read of the connection, so it is odd while the reader waits.
	reads atomic.Uint64
}

// busy reports whether the reader has received data since the call that set mark, or is occupied with data.
func (r *reader) busy(mark *uint64) bool {
	before := *mark
	*mark = r.reads.Load()
	return *mark != before || *mark%2 == 0
}

func newReader(c net.Conn, b *buffers, greet func(time.Duration)) *reader {
	r := &reader{conn: c, buffers: b, greet: greet}
	r.in = bufio.NewReaderSize(r, streamBuffer)
	return r
}

// Read implements io.Reader. It gives up a leader that is silent. Before that it greets the leader: if the other end of the connection is gone, the
// answer is a reset, and another stream can be opened at once.
func (r *reader) Read(p []byte) (int, error) {
	r.reads.Add(1)
	defer r.reads.Add(1)
	for waited := greetAfter; ; waited += greetAfter {
		_ = r.conn.SetReadDeadline(time.Now().Add(greetAfter))
		n, err := r.conn.Read(p)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || waited >= silence {
			return n, err
		}
		r.greet(waited)
	}
}

// next returns the next answer, which is to be released before another one is read. share is the stream's part of the memory for records.
func (r *reader) next(ctx context.Context, share int) (*answer, error) {
	var err error
	if r.buf, err = readMessage(r.in, &r.answer.message, r.buf); err == nil {
		err = r.readRecords(ctx, share)
	}
	if err != nil {
		r.release(&r.answer)
		return nil, err
	}
	return &r.answer, nil
}

// release gives the memory of an answer's records back.
func (r *reader) release(a *answer) {
	r.buffers.put(a.buffer)
	clear(a.parts)
	clear(a.batches)
	a.buffer = nil
}

func (r *reader) readRecords(ctx context.Context, share int) (err error) {
	a := &r.answer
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
		p := &a.parts[i]
		for read := p.begin; read < p.end; {
			n := min(checkEvery, p.end-read)
			if _, err := io.ReadFull(r.in, a.buffer[read:read+n]); err != nil {
				return err
			}
			read += n
			a.check(p, read)
		}
	}
	return nil
}
