package rpc

import (
	"bufio"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
)

const (
	// maxRecord is the most plaintext in a TLS record. A tls.Conn makes a system call for each record.
	maxRecord = 16 << 10
	// batchBytes is how much a stream reads or writes with one system call.
	batchBytes = 128 << 10
)

var batches = sync.Pool{New: func() any { return new(make([]byte, 0, batchBytes+2*maxRecord)) }}

// recordConn lies below TLS. It passes everything through, unless batchRecords has taken the connection.
type recordConn struct {
	net.Conn
	ahead *bufio.Reader
	more  atomic.Bool // another record follows immediately
	batch *[]byte     // unsent records, or nil; tls.Conn serializes its writes
}

// Read implements net.Conn.
func (c *recordConn) Read(p []byte) (int, error) {
	if c.ahead != nil {
		return c.ahead.Read(p)
	}
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c *recordConn) Write(record []byte) (int, error) {
	more := c.more.Load()
	if c.batch == nil && !more {
		return c.Conn.Write(record)
	}
	if c.batch == nil {
		c.batch = batches.Get().(*[]byte)
	}
	*c.batch = append(*c.batch, record...)
	if more && len(*c.batch) < batchBytes {
		return len(record), nil
	}
	_, err := c.Conn.Write(*c.batch)
	*c.batch = (*c.batch)[:0]
	batches.Put(c.batch)
	c.batch = nil
	if err != nil {
		return 0, err
	}
	return len(record), nil
}

// batchRecords makes the TLS records of a stream share system calls. Afterward, only one goroutine may write at a
// time. A connection without TLS is returned unchanged.
func batchRecords(c net.Conn) net.Conn {
	inner := c
	if dialed, ok := c.(*peerConn); ok {
		inner = dialed.Conn
	}
	secure, ok := inner.(*tls.Conn)
	if !ok {
		return c
	}
	records := secure.NetConn().(*recordConn)
	records.ahead = bufio.NewReaderSize(records.Conn, batchBytes)
	return &batchedConn{Conn: c, records: records}
}

// batchedConn lies above TLS, and tells the recordConn where a write ends.
type batchedConn struct {
	net.Conn
	records *recordConn
}

// Write implements net.Conn. The last record carries the batch, so that all I/O happens within tls.Conn.Write, which
// Close can interrupt.
func (c *batchedConn) Write(p []byte) (int, error) {
	if len(p) <= maxRecord {
		return c.Conn.Write(p)
	}
	last := (len(p) - 1) / maxRecord * maxRecord
	c.records.more.Store(true)
	n, err := c.Conn.Write(p[:last])
	c.records.more.Store(false)
	if err != nil {
		return n, err
	}
	n, err = c.Conn.Write(p[last:])
	return last + n, err
}
