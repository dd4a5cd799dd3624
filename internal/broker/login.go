package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Logins are the logins of a listener whose clients must log in.
type Logins struct {
	Server  *sasl.Server
	Receive int                                  // sasl.server.max.receive.size
	Delay   time.Duration                        // connection.failed.authentication.delay.ms
	Renewal func(mechanism string) time.Duration // connections.max.reauth.ms: after what time a client must log in again; 0 or nil: never
}

// login is the state of a connection whose client must log in. Until it has, only ApiVersions, SaslHandshake and SaslAuthenticate are served.
//
// A login may end after a time. Then the client has to log in again as the same user, on the same connection; until it does, every other request closes the
// connection (KIP-368).
type login struct {
	*Logins
	state   *sasl.Login
	bare    bool          // frames are tokens, as after SaslHandshake 0
	renewed time.Time     // when the client began to log in again
	ends    atomic.Int64  // when the login ends, in nanoseconds after the broker began; 0: never
	named   atomic.Bool   // its password is in the node's own settings, and can be deleted only there
	failed  error         // why the connection is closed once the answer is written
	noted   bool          // the log has a line about the refusal
	worked  time.Duration // how long the last token has occupied a processor
}

// unauthenticatedFrame is the longest frame of a client that has not logged in, but for SaslAuthenticate.
const unauthenticatedFrame = 64 << 10

// renewEvery is the shortest time between two renewals, as in Kafka.
const renewEvery = time.Second

// longestLogin is the longest time that logins reckon with. A Duration holds 292 years; the rest is room for what is added to it, here and in clients, which
// count the lifetime that they are told in nanoseconds too.
const longestLogin = 100 * 365 * 24 * time.Hour

// LoginTime converts milliseconds that a token or a property gives, and that may be any number, to a time between none and a hundred years.
func LoginTime(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), longestLogin.Milliseconds())) * time.Millisecond
}

// frameLimit is FrameLimit before the login. A request that is not served then is read too if it is short, so that the log can name it.
func (l *login) frameLimit(key int16) int {
	if key == saslAuthenticateKey {
		return l.Receive
	}
	if _, known := wire.LookupAPI(key); !known {
		return 0
	}
	return min(l.Receive, unauthenticatedFrame)
}

// ended reports whether the client must log in again. Any goroutine may call it.
func (s *session) loginEnded() bool {
	if s.login == nil {
		return false
	}
	ends := s.login.ends.Load()
	return ends != 0 && int64(time.Since(s.b.began)) >= ends
}

// admit returns an error if a request may not be served in the present state of the login.
func (s *session) admit(key int16) error {
	l := s.login
	if l.failed != nil {
		return l.failed
	}
	name := func() string {
		api, _ := wire.LookupAPI(key)
		return api.Name
	}
	switch {
	case l.state.Under():
		if key != saslAuthenticateKey {
			return fmt.Errorf("broker: unexpected %s request during SASL authentication", name())
		}
	case l.state.User() == "":
		if key != apiVersionsKey && key != saslHandshakeKey && key != saslAuthenticateKey {
			return fmt.Errorf("broker: %s request before SASL authentication; this listener requires security.protocol=SASL_PLAINTEXT or SASL_SSL", name())
		}
	case key != saslHandshakeKey && s.loginEnded():
		s.b.m.expired.Inc()
		return fmt.Errorf("broker: %s request from %q after the SASL session expired without re-authentication (connections.max.reauth.ms)", name(), s.user)
	}
	return nil
}

// handshake begins a login. Where tokens come without requests around them, the listener is told.
func (l *login) handshake(s *session, mechanism string, version int16) (code int16) {
	if l.state.User() != "" {
		if l.ends.Load() == 0 || !l.renewed.IsZero() && time.Since(l.renewed) < renewEvery {
			return codeIllegalSASLState
		}
		l.renewed = time.Now()
	}
	if err := l.state.Handshake(mechanism); err != nil {
		s.refuseLogin(err)
		if errors.Is(err, sasl.ErrMechanism) {
			return codeUnsupportedSASLMechanism
		}
		return codeIllegalSASLState
	}
	l.expectTokens(s, version == 0)
	return codeNone
}

// next takes a token of the client. It may block: until there is a processor to hash a password, and after a refusal, so that guessing takes time.
func (l *login) next(s *session, token []byte) (reply []byte, lifetime time.Duration, err error) {
	users := s.b.Users()
	reply, done, err := l.take(s, token)
	if err != nil {
		s.refuseLogin(err)
		return nil, 0, err
	}
	if !done {
		if why := l.state.Failing(); why != nil { // many clients do not answer to that
			s.noteRefusal(why)
		}
		return reply, 0, nil
	}
	l.expectTokens(s, false)
	s.client.MarkAuthenticated()
	if l.Renewal != nil {
		lifetime = min(l.Renewal(l.state.Mechanism()), longestLogin)
	}
	limited := lifetime > 0
	if at := l.state.Ends(); at != 0 { // the token may have ended already, as far as clocks may differ
		if left := LoginTime(at - s.b.o.Clock.NowMillis()); !limited || left < lifetime {
			lifetime, limited = left, true
		}
	}
	ends := int64(0)
	if limited {
		ends = max(int64(time.Since(s.b.began)+lifetime), 1)
	}
	l.ends.Store(ends)
	if user := l.state.User(); s.user != user { // other goroutines may read it while a login is renewed
		s.is(user)
	}
	s.b.m.logins.WithLabelValues(s.client.Endpoint().Name, l.state.Mechanism(), "accepted").Inc()
	if l.state.Mechanism() != sasl.OAuthBearer { // the identity provider has the users of tokens
		l.named.Store(l.state.Named())
		s.b.loggedIn.add(s)
		if !l.state.Named() && s.b.Users().Deleted(s.user, users) { // while the password was checked
			s.client.Close(errNoUser)
		}
	}
	return reply, lifetime, nil
}

// take hands a token to the state machine, in turn if a password must be hashed.
func (l *login) take(s *session, token []byte) (reply []byte, done bool, err error) {
	l.worked = 0
	if !l.state.Hashes(token) {
		return l.state.Next(token) // which may wait for the keys of an identity provider, and else takes no time
	}
	ctx, stop := s.client.UntilStopped()
	defer stop()
	waitErr := s.b.InTurn(ctx, s.host, func() {
		defer func(at time.Time) { l.worked = time.Since(at) }(time.Now())
		if err = errClientGone; !s.client.HungUp() { // it may have waited
			reply, done, err = l.state.Next(token)
		}
	})
	if waitErr != nil {
		s.client.Close(waitErr) // without an answer, so that the client tries again
		return nil, false, waitErr
	}
	return reply, done, err
}

// InTurn does work that a stranger at an address causes, and that occupies a processor for long. Only some have that at once, so that wrong passwords do not occupy
// all processors.
func (b *Broker) InTurn(ctx context.Context, address string, work func()) error {
	if _, err := b.hashing.Take(ctx, address); err != nil {
		return err
	}
	defer b.hashing.Give()
	work()
	return nil
}

// errClientGone ends a login whose client did not wait for it.
var errClientGone = errors.New("broker: the client closed the connection")

// expectTokens tells the listener whether the next frames are tokens without requests around them.
func (l *login) expectTokens(s *session, bare bool) {
	if l.bare == bare {
		return
	}
	l.bare = bare
	limit := 0
	if bare {
		limit = l.Receive
	}
	s.client.TakeTokens(limit)
}

// refuseLogin notes that the connection ends once the client has its answer, which comes late.
func (s *session) refuseLogin(why error) {
	s.login.failed = fmt.Errorf("broker: authentication failed: %w", why)
	s.noteRefusal(why)
	ctx, stop := s.client.UntilStopped()
	defer stop()
	select {
	case <-time.After(s.login.Delay):
	case <-ctx.Done():
	}
}

func (s *session) noteRefusal(why error) {
	if s.login.noted {
		return
	}
	s.login.noted = true
	var refused *sasl.Refused
	user := ""
	if errors.As(why, &refused) {
		user = refused.User
	}
	s.b.m.logins.WithLabelValues(s.client.Endpoint().Name, s.login.state.Mechanism(), "refused").Inc()
	who := s.who()
	who.User = user
	s.b.o.Audit.Refused(who, audit.LogIn, s.login.state.Mechanism(), why.Error())
}

// token serves a SASL token that has no request around it.
func (s *session) token(frame []byte) func() {
	token := s.copyBody(frame)
	return func() {
		defer s.b.o.Memory.Give(int64(len(token)))
		reply, _, err := s.login.next(s, token)
		if err != nil { // there is no way to say so
			s.client.Close(err)
			return
		}
		out := s.client.Out()
		n := uint32(len(reply))
		out = append(out, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
		s.client.SetOut(append(out, reply...))
	}
}

// loggedIn are the connections whose clients have logged in, by user, so that those of a deleted user can be closed.
type loggedIn struct {
	mu    sync.Mutex
	users map[string]map[*session]struct{}
}

func (l *loggedIn) add(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.users == nil {
		l.users = map[string]map[*session]struct{}{}
	}
	if l.users[s.user] == nil {
		l.users[s.user] = map[*session]struct{}{}
	}
	l.users[s.user][s] = struct{}{}
}

func (l *loggedIn) remove(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.users[s.user], s); len(l.users[s.user]) == 0 {
		delete(l.users, s.user)
	}
}

// errNoUser ends the connections of a user who was deleted.
var errNoUser = errors.New("broker: the user was deleted")

// of returns the connections of a user.
func (l *loggedIn) of(user string) []*session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.users[user]))
}

// Users returns the users as this node knows them.
func (b *Broker) Users() *sasl.Users { return b.users.Load() }

// OnImage implements metadata.Subscriber: it closes the connections of deleted users. A client that logs in meanwhile looks at the users again once its
// connection can be found here.
func (b *Broker) OnImage(img *metadata.Image, d *metadata.Delta) {
	b.users.Store(sasl.UsersOf(img, b.users.Load()))
	for _, user := range d.DeletedUsers() {
		for _, s := range b.loggedIn.of(user) {
			if !s.login.named.Load() {
				s.client.Close(errNoUser)
			}
		}
	}
}
