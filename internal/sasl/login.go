package sasl

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Plain is the mechanism in which the client sends its password (RFC 4616). Those of SCRAM are named by metadata.ScramMechanism.
const Plain = "PLAIN"

// Mechanisms are those that need a password.
var Mechanisms = []string{Plain, metadata.ScramSHA256.String(), metadata.ScramSHA512.String()}

// Server is what the logins of a listener have in common.
type Server struct {
	// Mechanisms returns those that clients may use now.
	Mechanisms func() []string
	// Users returns the users as they are now.
	Users func() *Users
	// Passwords are by the names of users, for PLAIN alone. They are valid beside those of Users.
	Passwords map[string]string
	// Tokens checks a token for OAUTHBEARER. It returns the user, and when the token ends by the wall clock, in ms. Nil where that is not offered.
	Tokens func(token string) (user string, ends int64, err error)
	// Kerberos starts an authentication with GSSAPI. It is nil where that is not offered.
	Kerberos func() KerberosExchange
}

// Errors of the order in which a client does things.
var (
	// ErrMechanism: the listener does not offer the mechanism.
	ErrMechanism = errors.New("the SASL mechanism is not enabled on this listener")
	// ErrState: there was no handshake before, or the login is not over.
	ErrState = errors.New("unexpected SASL message in this state")
)

// Refused is the error of a login that has failed. Its text is for the log: it may say more than a client may know.
type Refused struct {
	User string // as the client says
	Why  string
	Tell string // what the client may know; "": nothing but the refusal
	// Retry means that another attempt may succeed, so the connection should close without a response.
	Retry bool
}

// Error implements error.
func (r *Refused) Error() string { return r.Why }

// Login is the logins of one connection: the first, and those that renew it. It begins with Begin, and each login with Handshake.
type Login struct {
	s         *Server
	mechanism string
	user      string
	ends      int64
	named     bool
	exchange  exchange // of the login under way; nil if there is none
}

// exchange is a login under way. It returns the server's token and, when the login is complete, the user.
type exchange interface {
	next(token []byte) (reply []byte, user string, err error)
}

// Begin returns the state of a new connection.
func (s *Server) Begin() *Login { return &Login{s: s} }

// User is who has logged in last; "" before the first login.
func (l *Login) User() string { return l.user }

// Ends is when the token of the last login ends by the wall clock, in ms; 0 if there was none.
func (l *Login) Ends() int64 { return l.ends }

// Named reports whether the last login was with one of Server.Passwords, so that it owes nothing to the cluster's user of that name.
func (l *Login) Named() bool { return l.named }

// External reports whether the user belongs to an identity provider or a KDC, so that the cluster cannot delete it.
func (l *Login) External() bool { return l.mechanism == OAuthBearer || l.mechanism == GSSAPI }

// Failing is why the login under way will fail once the client has answered to that; nil if nothing speaks against it yet.
func (l *Login) Failing() error {
	if o, ok := l.exchange.(*oauthBearer); ok && o.failed != nil {
		return o.failed
	}
	return nil
}

// Mechanism is that of the last handshake.
func (l *Login) Mechanism() string { return l.mechanism }

// Under reports whether a login is under way, so that the next message is a token.
func (l *Login) Under() bool { return l.exchange != nil }

// Handshake begins a login. A login is renewed with its own mechanism: with another one the client is refused when it sends its first token, as Kafka
// does.
func (l *Login) Handshake(mechanism string) error {
	switch {
	case l.exchange != nil:
		return ErrState
	case !slices.Contains(l.s.Mechanisms(), mechanism):
		return fmt.Errorf("%w: %.100q", ErrMechanism, mechanism)
	case l.user != "" && mechanism != l.mechanism:
		l.exchange = refusal(fmt.Sprintf("a session authenticated with %s cannot reauthenticate with %s", l.mechanism, mechanism))
		return nil
	}
	l.mechanism = mechanism
	switch {
	case mechanism == Plain:
		l.exchange = &plain{s: l.s}
		return nil
	case mechanism == OAuthBearer && l.s.Tokens != nil:
		l.exchange = &oauthBearer{s: l.s, l: l}
		return nil
	case mechanism == GSSAPI && l.s.Kerberos != nil:
		l.exchange = gssapi{l.s.Kerberos()}
		return nil
	}
	for _, m := range metadata.ScramMechanisms {
		if m.String() == mechanism {
			l.exchange = &scram{users: l.s.Users, mechanism: m}
			return nil
		}
	}
	return fmt.Errorf("%w: %.100q", ErrMechanism, mechanism)
}

// Hashes reports whether Next has to hash a password for a token, which takes milliseconds.
func (l *Login) Hashes(token []byte) bool {
	p, ok := l.exchange.(*plain)
	return ok && p.hashes(token)
}

// Next takes a client's token and returns the server's, or nil if it has none. With done, User has logged in. After an error, which is a *Refused but for ErrState, the
// connection must be closed.
func (l *Login) Next(token []byte) (reply []byte, done bool, err error) {
	if l.exchange == nil {
		return nil, false, ErrState
	}
	reply, user, err := l.exchange.next(token)
	if err == nil && user != "" && l.user != "" && user != l.user {
		err = &Refused{User: user, Why: fmt.Sprintf("a session of %q cannot reauthenticate as %q", l.user, user)}
	}
	if err != nil {
		l.exchange = refusal("authentication has already failed on this connection")
		return nil, false, err
	}
	if user == "" {
		return reply, false, nil
	}
	p, isPlain := l.exchange.(*plain)
	l.user, l.named, l.exchange = user, isPlain && p.named, nil
	return reply, true, nil
}

// refusal is an exchange that fails with its text.
type refusal string

func (r refusal) next([]byte) ([]byte, string, error) { return nil, "", &Refused{Why: string(r)} }
