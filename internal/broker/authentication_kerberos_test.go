package broker

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/sasl"
)

// namedTicket is a Kerberos exchange whose first token is the user name. Like the real one, it ends without a reply.
type namedTicket struct{ user string }

func (e *namedTicket) Client() string { return e.user }

func (e *namedTicket) Step(token []byte) (reply []byte, user string, err error) {
	if e.user != "" {
		return nil, e.user, nil
	}
	e.user = string(token)
	return []byte("offer"), "", nil
}

func withKerberos(b *box) {
	withLogins(b)
	b.logins.Server.Mechanisms = func() []string { return []string{sasl.GSSAPI} }
	b.logins.Server.Kerberos = func() sasl.KerberosExchange { return &namedTicket{} }
}

func TestKerberosUsersNeedNoSCRAMCredentials(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		c.handshake(sasl.GSSAPI, 1)
		wantEqual(t, "the offer", string(c.authenticate([]byte("alice")).SASLAuthBytes), "offer")
		wantEqual(t, "the result", c.authenticate([]byte{}).ErrorCode, codeNone)
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)

		b.user("alice", "a namesake")
		b.user("alice", "")
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)
	}, withKerberos)
}

func TestKerberosIsNotAdvertisedWithoutAnAcceptor(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		resp := b.dial().handshake(sasl.GSSAPI, 1)
		wantEqual(t, "the result", resp.ErrorCode, codeUnsupportedSASLMechanism)
		wantEqual(t, "the mechanisms", strings.Join(resp.SupportedMechanisms, ","), sasl.Plain)
	}, func(b *box) {
		withLogins(b)
		b.logins.Server.Mechanisms = func() []string { return []string{sasl.GSSAPI, sasl.Plain} }
	})
}

func TestKerberosAllowsOneApiVersionsRequest(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		for requests, want := range []int16{codeNone, codeNone, codeIllegalSASLState} {
			c := b.dial()
			for range requests {
				do[*kmsg.ApiVersionsResponse](c, kmsg.NewPtrApiVersionsRequest(), 0)
			}
			wantEqual(t, "the result", c.handshake(sasl.GSSAPI, 1).ErrorCode, want)
		}
	}, withKerberos)
}

// A client would read an empty reply to its last raw token as the response to its first request.
func TestRawKerberosTokens(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		c.handshake(sasl.GSSAPI, 0)
		c.writeRaw([]byte("alice"))
		wantEqual(t, "the offer", string(c.readRaw()), "offer")
		c.writeRaw(nil)
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)
	}, withKerberos)
}
