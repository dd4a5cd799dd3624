package properties

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

// The client library treats SASL_AUTHENTICATION_FAILED as final, and does not pass it to the mechanism. But each broker has
// a separate Kerberos key, so another broker or a new ticket may succeed. This file therefore turns that response into an
// error of the connection.

// RejectedTicketError reports that a broker has rejected a Kerberos ticket.
type RejectedTicketError struct {
	address  string
	replaced bool
}

func (e *RejectedTicketError) Error() string {
	return e.address + " rejected the Kerberos ticket; check in the broker's log whether its keytab has the current key, " +
		"the clocks agree, and a rule maps the principal"
}

// Temporary has the client library repeat the request if the next connection uses a new ticket.
func (e *RejectedTicketError) Temporary() bool { return e.replaced }

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// WatchTickets returns a dialer whose connections fail with a RejectedTicketError. dial must include any TLS handshake.
func (s *Security) WatchTickets(dial dialer) dialer {
	if s.Kerberos == nil {
		return dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &ticketConn{Conn: conn, client: s.Kerberos, address: address}, nil
	}
}

// ticketConn inspects the responses to SaslAuthenticate. The library writes that request in one piece, and only while no
// other response is outstanding.
type ticketConn struct {
	net.Conn
	client  *kerberos.Client
	address string
	codeAt  atomic.Int32 // the position of the error code in the next response, or 0 after any other request
}

// headerSize covers a frame's length, and then the key and version of a request or the correlation ID of a response.
const headerSize = 8

func (c *ticketConn) Write(p []byte) (int, error) {
	isFrame := len(p) >= headerSize && int(binary.BigEndian.Uint32(p)) == len(p)-4
	if isFrame && kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.SASLAuthenticate {
		request, at := kmsg.SASLAuthenticateRequest{Version: int16(binary.BigEndian.Uint16(p[6:]))}, int32(headerSize)
		if request.IsFlexible() {
			at++ // an empty list of tagged fields
		}
		c.codeAt.Store(at)
	}
	return c.Conn.Write(p)
}

func (c *ticketConn) Read(p []byte) (int, error) {
	at := int(c.codeAt.Swap(0))
	if at == 0 || len(p) < at+2 {
		return c.Conn.Read(p)
	}
	n, err := io.ReadAtLeast(c.Conn, p, at+2)
	if err != nil || int16(binary.BigEndian.Uint16(p[at:])) != kerr.SaslAuthenticationFailed.Code {
		return n, err
	}
	host, _, _ := net.SplitHostPort(c.address) // it has been dialed
	return 0, skippable{&RejectedTicketError{address: c.address, replaced: c.client.Rejected(host)}}
}
