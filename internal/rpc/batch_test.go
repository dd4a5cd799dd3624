package rpc

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// countingConn counts the calls that would be system calls.
type countingConn struct {
	net.Conn
	reads, writes int
}

func (c *countingConn) Read(p []byte) (int, error) {
	c.reads++
	return c.Conn.Read(p)
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

func TestTLSRecordsOfAStreamShareCalls(t *testing.T) {
	ca := certstest.New(t, "cluster")
	left, right := net.Pipe()
	defer left.Close()
	defer right.Close()
	sender, receiver := &countingConn{Conn: left}, &countingConn{Conn: right}
	server := tls.Server(&recordConn{Conn: sender}, &tls.Config{
		Certificates: []tls.Certificate{ca.Server("a").Pair(t)}, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	})
	out, in := batchRecords(server), batchRecords(tls.Client(&recordConn{Conn: receiver}, ca.Trust()))

	for i, c := range []struct{ size, calls int }{
		{1, 0}, // with the handshake
		{maxRecord, 1},
		{maxRecord + 1, 1},
		{4 * maxRecord, 1},
		{1 << 20, 8},
		{100, 1},
	} {
		want, got := make([]byte, c.size), make([]byte, c.size)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(want)
		sender.writes, receiver.reads = 0, 0
		written := make(chan int)
		go func() {
			n, _ := out.Write(want)
			written <- n
		}()
		_, err := io.ReadFull(in, got)
		if n := <-written; err != nil || n != c.size || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes: wrote %d, and read with the error %v; equal: %t", c.size, n, err, bytes.Equal(got, want))
		}
		if i > 0 && (sender.writes != c.calls || receiver.reads > 2*c.calls) {
			t.Errorf("%d bytes took %d writes and %d reads, want %d writes", c.size, sender.writes, receiver.reads, c.calls)
		}
	}
}
