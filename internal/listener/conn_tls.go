package listener

import (
	"crypto/tls"
	"net"
)

// netTLS is a secureConn on any net.Conn.
type netTLS struct {
	netConn
	tls  *tls.Conn
	link *handshakeConn // the connection below TLS
}

func newNetTLS(c net.Conn, config *tls.Config) secureConn {
	link := &handshakeConn{Conn: c}
	t := tls.Server(link, config)
	return &netTLS{netConn: netConn{Conn: t}, tls: t, link: link}
}

// Handshake implements secureConn.
func (c *netTLS) Handshake(h *handshake) error {
	c.link.handshake = h
	err := c.tls.Handshake()
	c.link.handshake = nil
	return err
}

// State implements secureConn.
func (c *netTLS) State() tls.ConnectionState { return c.tls.ConnectionState() }

// Abort implements Conn. It sends no close_notify alert, which could block.
func (c *netTLS) Abort() { c.link.Close() }

// Close implements Conn.
func (c *netTLS) Close() error { return c.link.Close() }
