package listener

import (
	"sync"
	"sync/atomic"
)

const (
	// bulkChunk is how much a connection with a bulk buffer encrypts for one write to the socket.
	bulkChunk = 256 << 10
	// bulkCarry is the room for a held write before the chunk.
	bulkCarry = sealedHeld + 2<<10
	// bulkSize adds the TLS overhead, and room for control messages.
	bulkSize = bulkCarry + bulkChunk + 6<<10
	// readAhead is how much a connection with a bulk buffer reads from the socket at once.
	readAhead = 128 << 10
	// maxBulk bounds the bulk buffers of the process, because a client that stalls keeps its buffer.
	maxBulk = 32
)

// bulk lends large buffers to TLS connections while they transfer much, which saves most of their system calls.
var bulk bulkPool

type bulkPool struct {
	free sync.Pool // of *[]byte
	lent atomic.Int32
}

// get returns an empty buffer, or nil if all are in use.
func (p *bulkPool) get() *[]byte {
	if p.lent.Add(1) > maxBulk {
		p.lent.Add(-1)
		return nil
	}
	if b, ok := p.free.Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, 0, bulkSize))
}

func (p *bulkPool) put(b *[]byte) {
	*b = (*b)[:0]
	p.free.Put(b)
	p.lent.Add(-1)
}
