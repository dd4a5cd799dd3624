package sasl

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

// GSSAPI is the mechanism in which the client presents a Kerberos ticket (RFC 4752).
const GSSAPI = "GSSAPI"

// KerberosExchange is one Kerberos authentication; see kerberos.Exchange.
type KerberosExchange interface {
	Step(token []byte) (reply []byte, user string, err error)
	Client() string
}

// Offered returns the mechanisms that a client can use. A dynamic setting may still list GSSAPI after the node has
// restarted without it.
func (s *Server) Offered() []string {
	return slices.DeleteFunc(slices.Clone(s.Mechanisms()), func(m string) bool { return m == GSSAPI && s.Kerberos == nil })
}

// kerberosRejected is the message for the client. The cause would reveal the content of the keytab and the rules.
const kerberosRejected = "Authentication failed: the Kerberos credentials were rejected; the broker's log has the cause"

// gssapi is an authentication with GSSAPI.
type gssapi struct{ KerberosExchange }

func (g gssapi) next(token []byte) ([]byte, string, error) {
	reply, user, err := g.Step(token)
	if err != nil {
		return nil, "", &Refused{User: g.Client(), Why: err.Error(), Tell: kerberosRejected, Retry: kerberos.IsRetriable(err)}
	}
	return reply, user, nil
}
