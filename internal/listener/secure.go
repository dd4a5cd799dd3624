package listener

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// secureConn is a Conn whose bytes are encrypted.
type secureConn interface {
	Conn
	// Handshake is called once, before anything else is read or written. It blocks, and tells h when it waits for the client; h may be nil.
	Handshake(h *handshake) error
	// State tells what the handshake has agreed on.
	State() tls.ConnectionState
}

// secure does the handshake of a connection to a port with TLS, and finds out who the client is by its certificate.
func (c *Client) secure() error {
	conn, ok := c.conn.(secureConn)
	if !ok {
		return nil
	}
	h := c.newHandshake()
	if err := c.handshakeBy(h.until); err != nil {
		return err
	}
	c.greeting.Store(h)
	err := conn.Handshake(h)
	c.opened.Store(c.l.tick.Load()) // before the sweep can take the connection for a silent one
	c.greeting.Store(nil)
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
	if c.stopping() { // drain wakes a reader by a deadline, which was taken back
		return errDraining
	}
	if c.at.User == nil {
		return nil
	}
	state := conn.State()
	if c.user, err = c.at.User(&state); err != nil {
		c.l.m.handshakes.Inc()
		c.l.warn("closing connection: client certificate maps to no user", "client", c.remote, "listener", c.at.Name, "reason", err.Error())
	}
	return err
}

// handshakeBy sets the time at which reads and writes end.
func (c *Client) handshakeBy(t time.Time) error {
	if err := c.conn.SetWriteDeadline(t); err != nil {
		return err
	}
	return c.conn.SetReadDeadline(t)
}

// User returns the name that the client's certificate stands for, "" if there is none. It is known from the first request on.
func (c *Client) User() string { return c.user }

// failedHandshake logs and counts a failed handshake. A client that closes a connection without a word, as probes do, is no failure.
func (c *Client) failedHandshake(err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return
	}
	c.l.m.handshakes.Inc()
	hint := ""
	var plain tls.RecordHeaderError
	var told *net.OpError // the client has sent an alert
	switch {
	case errors.As(err, &plain):
		hint = c.at.guessPlain(plain.RecordHeader[:])
	case errors.As(err, &told) && told.Op == "remote error":
		hint = "the client rejected the handshake: it may not trust this node's certificate, or it may use another host name for the node"
	}
	c.l.warn("TLS handshake failed", "client", c.remote, "listener", c.at.Name, "reason", err.Error(), "looks_like", hint)
}

// guessPlain names what the first bytes of a connection look like that should be TLS.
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
