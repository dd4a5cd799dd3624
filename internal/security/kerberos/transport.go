package kerberos

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"
)

// This file adapts the connections to a KDC, each of which carries one request and its response. The library sends a
// datagram only once, and trusts the first bytes that it reads from a stream.

const (
	kdcDialTimeout = 5 * time.Second
	// resendInterval leaves room for several attempts within the library's deadline of five seconds.
	resendInterval = time.Second
	// maxResponseSize is the limit of MIT Kerberos.
	maxResponseSize = 1 << 20
)

type kdcDialer struct{}

// Dial implements client.KDCDialer.
func (kdcDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, kdcDialTimeout)
	if err != nil {
		return nil, err
	}
	if udp, ok := conn.(*net.UDPConn); ok {
		return &datagramConn{packetConn: udp}, nil
	}
	return &streamConn{Conn: conn}, nil
}

type packetConn interface {
	net.Conn
	net.PacketConn
}

// datagramConn repeats its request while it waits for the response. A KDC recognizes a duplicate.
type datagramConn struct {
	packetConn
	request []byte
}

func (c *datagramConn) Write(request []byte) (int, error) {
	c.request = request
	return c.packetConn.Write(request)
}

func (c *datagramConn) ReadFrom(response []byte) (int, net.Addr, error) {
	done, resend := make(chan struct{}), time.Tick(resendInterval)
	defer close(done)
	go func() {
		for {
			select {
			case <-done:
				return
			case <-resend:
				_, _ = c.packetConn.Write(c.request) // the read fails too, at the latest at its deadline
			}
		}
	}()
	return c.packetConn.ReadFrom(response)
}

// streamConn reads the whole length of the response, and checks it before the library allocates that much.
type streamConn struct {
	net.Conn
	hasLength bool
}

func (c *streamConn) Read(p []byte) (int, error) {
	const lengthSize = 4
	if c.hasLength || len(p) < lengthSize {
		return c.Conn.Read(p)
	}
	c.hasLength = true
	n, err := io.ReadFull(c.Conn, p[:lengthSize])
	if err == nil && binary.BigEndian.Uint32(p) > maxResponseSize {
		return 0, errors.New("the server is not a KDC")
	}
	return n, err
}
