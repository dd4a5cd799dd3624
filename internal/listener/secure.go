package listener

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"time"
)

// secureConn is a Conn whose bytes are encrypted.
type secureConn interface {
	Conn
	// Handshake is called once, before any other read or write. It blocks, and notifies h, which may be nil,
	// when it waits for the client.
	Handshake(h *handshake) error
	// State returns the result of the handshake.
	State() tls.ConnectionState
}

// secure performs the TLS handshake, if the port has TLS, and identifies the client by its certificate.
func (c *Client) secure() error {
	conn, ok := c.conn.(secureConn)
	if !ok {
		return nil
	}
	h := c.newHandshake()
	if err := c.handshakeBy(h.until); err != nil {
		return err
	}
	c.handshake.Store(h)
	err := conn.Handshake(h)
	c.opened.Store(c.listener.tick.Load()) // first, so that the sweep does not mistake the connection for a silent one
	c.handshake.Store(nil)
	h.end()
	if err != nil {
		if !c.stopping() {
			c.failedHandshake(err)
		}
		return err
	}
	if err := c.handshakeBy(time.Time{}); err != nil {
		return err
	}
	if c.stopping() { // drain wakes the reader through a deadline, which was just cleared
		return errDraining
	}
	if c.endpoint.User == nil {
		return nil
	}
	state := conn.State()
	if c.user, err = c.endpoint.User(&state); err != nil {
		c.listener.metrics.handshakes.Inc()
		c.listener.warn("closing connection: client certificate maps to no user", "client", c.remote, "listener", c.endpoint.Name, "reason", err.Error())
	}
	return err
}

// handshakeBy sets the read and write deadlines.
func (c *Client) handshakeBy(t time.Time) error {
	if err := c.conn.SetWriteDeadline(t); err != nil {
		return err
	}
	return c.conn.SetReadDeadline(t)
}

// User returns the user of the client's certificate, or "" if there is none. It is known before the first
// request.
func (c *Client) User() string { return c.user }

// failedHandshake logs and counts a failed handshake. It ignores a client that simply disconnects, as health
// probes do.
func (c *Client) failedHandshake(err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return
	}
	c.listener.metrics.handshakes.Inc()
	c.listener.warn("TLS handshake failed", "client", c.remote, "listener", c.endpoint.Name, "reason", err.Error(), "looks_like", c.endpoint.guessCause(err))
}

// guessCause returns the likely cause of a failed handshake, or "".
func (e *Endpoint) guessCause(err error) string {
	var plain tls.RecordHeaderError
	var alert *net.OpError // the client has sent an alert
	switch {
	case errors.As(err, &plain):
		return e.guessPlain(plain.RecordHeader[:])
	case errors.As(err, &alert) && alert.Op == "remote error":
		return "the client rejected the handshake: it may not trust this node's certificate, or it may use another host name for the node"
	case strings.Contains(err.Error(), "didn't provide a certificate"): // crypto/tls has no type for this error
		return "the client has no certificate, or withholds it because this node does not trust its CA or does not support its key (RSA-PSS, Ed448 or DSA)"
	}
	return ""
}

// guessPlain describes the first bytes of a connection that should have been TLS.
func (e *Endpoint) guessPlain(have []byte) string {
	if isHTTP(have) {
		return "HTTP: this is the Kafka port, not the admin port"
	}
	if have[0] == 0 && e.SASL {
		return "Kafka protocol without TLS: the client needs security.protocol=SASL_SSL"
	}
	if have[0] == 0 {
		return "Kafka protocol without TLS: the client needs security.protocol=SSL"
	}
	return "unknown"
}
