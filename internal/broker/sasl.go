package broker

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// SaslHandshake (17), versions 0 and 1, and SaslAuthenticate (36), versions 0 to 2: client authentication. As
// in Kafka, both get ILLEGAL_SASL_STATE on a listener without SASL, which makes a client that is configured for
// SASL fail and report the reason.
//   - SaslHandshake 1: tokens follow in SaslAuthenticate requests instead of raw frames (KIP-152).
//   - SaslAuthenticate 1: the session's lifetime (KIP-368).
//   - SaslAuthenticate 2: flexible.

const (
	saslHandshakeKey    = 17
	saslAuthenticateKey = 36
)

func (b *Broker) saslHandshake(c *call, req *kmsg.SASLHandshakeRequest) kmsg.Response {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	l := c.session.auth
	if l == nil {
		resp.ErrorCode = codeIllegalSASLState
		return resp
	}
	resp.SupportedMechanisms = l.Server.Offered()
	resp.ErrorCode = l.handshake(c.session, req.Mechanism, c.version)
	return resp
}

// saslAuthenticate serves a SaslAuthenticate request. It retains only the token, because unauthenticated
// clients wait for password hashing and for the delay after a failure, and could otherwise hold a lot of memory
// meanwhile.
func (s *session) saslAuthenticate(c *call, body []byte) (func(), error) {
	_, err := wire.CheckBody(c.row.key, c.version, body)
	r := wire.Reader{B: body}
	token := r.Bytes(wire.Flexible(c.row.key, c.version))
	if err == nil && token == nil {
		err = errBody
	}
	if err != nil {
		return nil, fmt.Errorf("broker: %s version %d: %w", c.row.name, c.version, err)
	}
	own, kept := *c, s.copyBody(token)
	return func() {
		defer s.broker.opts.Memory.Give(int64(len(kept)))
		own.queue = time.Since(own.start)
		s.respond(&own, authenticate(&own, kept))
	}, nil
}

func authenticate(c *call, token []byte) kmsg.Response {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	l := c.session.auth
	if l == nil {
		resp.ErrorCode = codeIllegalSASLState
		resp.ErrorMessage = kmsg.StringPtr("this listener does not use SASL; connect with security.protocol=PLAINTEXT")
		return resp
	}
	if l.state.User() != "" && !l.state.Under() {
		resp.ErrorCode = codeIllegalSASLState
		resp.ErrorMessage = kmsg.StringPtr("the client is already authenticated; send SaslHandshake to re-authenticate")
		return resp
	}
	began := time.Now()
	reply, lifetime, err := l.next(c.session, token)
	// All time except password hashing is waiting: in InTurn, for an identity provider's keys, or after a
	// failure.
	c.remote += time.Since(began) - l.worked
	if err != nil { // hide the cause, which could reveal whether the user exists
		resp.ErrorCode = codeSASLAuthenticationFailed
		resp.ErrorMessage = kmsg.StringPtr("Authentication failed: invalid user name or password, or a malformed message for SASL mechanism " + l.state.Mechanism())
		var rejected *sasl.Refused
		if errors.As(err, &rejected) && rejected.Tell != "" {
			resp.ErrorMessage = &rejected.Tell
		}
		return resp
	}
	resp.SASLAuthBytes, resp.SessionLifetimeMillis = reply, int64(lifetime/time.Millisecond)
	return resp
}
