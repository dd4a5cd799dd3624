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

// Authentication holds the SASL settings of a listener that requires authentication.
type Authentication struct {
	Server  *sasl.Server
	Receive int                                  // sasl.server.max.receive.size
	Delay   time.Duration                        // connection.failed.authentication.delay.ms
	Renewal func(mechanism string) time.Duration // connections.max.reauth.ms; nil or 0: sessions do not expire
}

// authState is the SASL state of a connection that must authenticate. Until the client has authenticated, only
// ApiVersions, SaslHandshake and SaslAuthenticate are served.
//
// A SASL session may expire. The client must then re-authenticate as the same user on the same connection, and
// any other request closes the connection (KIP-368).
type authState struct {
	*Authentication
	state         *sasl.Login
	hasVersions   bool          // ApiVersions has succeeded
	askedAgain    bool          // another ApiVersions has followed
	bare          bool          // frames are raw SASL tokens, as after SaslHandshake version 0
	renewed       time.Time     // when the last re-authentication started
	ends          atomic.Int64  // session expiry in nanoseconds after Broker.began; 0: never
	named         atomic.Bool   // the user is in the node's static configuration, so deleting a SCRAM user does not affect it
	failed        error         // if set, the connection is closed once the response is written
	failureLogged bool          // the authentication failure is already in the audit log
	worked        time.Duration // time spent hashing the password of the last token; 0 if it needed no hashing
}

// unauthenticatedFrame is the largest frame accepted before authentication, except for SaslAuthenticate.
const unauthenticatedFrame = 64 << 10

// renewEvery is the minimum interval between re-authentications, as in Kafka.
const renewEvery = time.Second

// maxAuthLifetime caps the lifetime of a SASL session. A Duration holds 292 years. The margin prevents overflow
// when the lifetime is added to a time, both here and in clients, which also compute in nanoseconds.
const maxAuthLifetime = 100 * 365 * 24 * time.Hour

// AuthDuration converts an arbitrary number of milliseconds from a token or a property to a duration between zero
// and a hundred years.
func AuthDuration(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), maxAuthLifetime.Milliseconds())) * time.Millisecond
}

// frameLimit returns the largest frame that an unauthenticated client may send for an API key. A short request
// for a known API is read even if it is not allowed yet, so that the logged error can name the API.
func (l *authState) frameLimit(key int16) int {
	if key == saslAuthenticateKey {
		return l.Receive
	}
	if _, known := wire.LookupAPI(key); !known {
		return 0
	}
	return min(l.Receive, unauthenticatedFrame)
}

// authExpired reports whether the SASL session has expired. Any goroutine may call it.
func (s *session) authExpired() bool {
	if s.auth == nil {
		return false
	}
	ends := s.auth.ends.Load()
	return ends != 0 && int64(time.Since(s.broker.began)) >= ends
}

// admit returns an error if the connection's authentication state does not allow a request.
func (s *session) admit(key int16) error {
	l := s.auth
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
	case key != saslHandshakeKey && s.authExpired():
		s.broker.metrics.expired.Inc()
		return fmt.Errorf("broker: %s request from %q after the SASL session expired without re-authentication (connections.max.reauth.ms)", name(), s.user)
	}
	return nil
}

// recordVersions records an ApiVersions request. Kafka closes an unauthenticated connection that repeats a successful
// one. Only GSSAPI follows it, because clients of the other mechanisms may rely on the repetition.
func (s *session) recordVersions(succeeded bool) {
	if l := s.auth; l != nil && l.state.User() == "" {
		l.askedAgain = l.hasVersions
		l.hasVersions = l.hasVersions || succeeded
	}
}

// handshake starts an authentication or re-authentication. For version 0, it switches the listener to raw
// tokens.
func (l *authState) handshake(s *session, mechanism string, version int16) (code int16) {
	if l.state.User() != "" {
		if l.ends.Load() == 0 || !l.renewed.IsZero() && time.Since(l.renewed) < renewEvery {
			return codeIllegalSASLState
		}
		l.renewed = time.Now()
	}
	if l.askedAgain && mechanism == sasl.GSSAPI {
		s.failAuthentication(errors.New("the client has repeated ApiVersions before SaslHandshake, which Kafka does not allow"))
		return codeIllegalSASLState
	}
	if err := l.state.Handshake(mechanism); err != nil {
		s.failAuthentication(err)
		if errors.Is(err, sasl.ErrMechanism) {
			return codeUnsupportedSASLMechanism
		}
		return codeIllegalSASLState
	}
	l.expectTokens(s, version == 0)
	return codeNone
}

// next processes one token from the client. It may block while it waits for a turn to hash a password, and
// after a failure, to slow down password guessing.
func (l *authState) next(s *session, token []byte) (reply []byte, lifetime time.Duration, err error) {
	users := s.broker.Users()
	reply, done, err := l.take(s, token)
	if rejected, ok := errors.AsType[*sasl.Refused](err); ok && rejected.Retry {
		s.recordAuthFailure(err)
		s.client.Close(err) // without a response, because clients do not retry an authentication error
	}
	if err != nil {
		s.failAuthentication(err)
		return nil, 0, err
	}
	if !done {
		if why := l.state.Failing(); why != nil { // audit the failure now: many clients never reply to an error challenge
			s.recordAuthFailure(why)
		}
		return reply, 0, nil
	}
	l.expectTokens(s, false)
	s.client.MarkAuthenticated()
	if l.Renewal != nil {
		lifetime = min(l.Renewal(l.state.Mechanism()), maxAuthLifetime)
	}
	limited := lifetime > 0
	if at := l.state.Ends(); at != 0 { // the token may already have expired, within the allowed clock skew
		if left := AuthDuration(at - s.broker.opts.Clock.NowMillis()); !limited || left < lifetime {
			lifetime, limited = left, true
		}
	}
	ends := int64(0)
	if limited {
		ends = max(int64(time.Since(s.broker.began)+lifetime), 1)
	}
	l.ends.Store(ends)
	// Re-authentication keeps the user and must not write s.user, which other goroutines may be reading.
	if user := l.state.User(); s.user != user {
		s.setUser(user)
	}
	s.broker.metrics.authentications.WithLabelValues(s.client.Endpoint().Name, l.state.Mechanism(), "accepted").Inc()
	if !l.state.External() {
		l.named.Store(l.state.Named())
		s.broker.userSessions.add(s)
		if !l.state.Named() && s.broker.Users().Deleted(s.user, users) { // the user was deleted during the password check
			s.client.Close(errNoUser)
		}
	}
	return reply, lifetime, nil
}

// take passes a token to the SASL state machine. If a password must be hashed, it first waits in InTurn, which
// limits concurrent hashing.
func (l *authState) take(s *session, token []byte) (reply []byte, done bool, err error) {
	l.worked = 0
	if !l.state.Hashes(token) {
		return l.state.Next(token) // needs no hashing, but may wait for an identity provider's keys
	}
	ctx, stop := s.client.UntilStopped()
	defer stop()
	waitErr := s.broker.InTurn(ctx, s.host, func() {
		defer func(at time.Time) { l.worked = time.Since(at) }(time.Now())
		if s.client.HungUp() { // the client may have left during the wait
			err = errClientGone
			return
		}
		reply, done, err = l.state.Next(token)
	})
	if waitErr != nil {
		s.client.Close(waitErr) // close without a response, so that the client retries
		return nil, false, waitErr
	}
	return reply, done, err
}

// InTurn runs CPU-intensive work for an unauthenticated client at an address. It limits how many such calls run
// concurrently, so that wrong passwords cannot occupy all processors.
func (b *Broker) InTurn(ctx context.Context, address string, work func()) error {
	if _, err := b.hashing.Take(ctx, address); err != nil {
		return err
	}
	defer b.hashing.Give()
	work()
	return nil
}

// errClientGone aborts an authentication whose client has disconnected.
var errClientGone = errors.New("broker: the client closed the connection")

// expectTokens tells the listener whether the next frames are raw SASL tokens instead of Kafka requests.
func (l *authState) expectTokens(s *session, bare bool) {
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

// failAuthentication records a failed authentication and sleeps for the failure delay. The connection is closed once
// the response is written.
func (s *session) failAuthentication(why error) {
	s.auth.failed = fmt.Errorf("broker: authentication failed: %w", why)
	s.recordAuthFailure(why)
	ctx, stop := s.client.UntilStopped()
	defer stop()
	select {
	case <-time.After(s.auth.Delay):
	case <-ctx.Done():
	}
}

func (s *session) recordAuthFailure(why error) {
	if s.auth.failureLogged {
		return
	}
	s.auth.failureLogged = true
	var rejected *sasl.Refused
	user := ""
	if errors.As(why, &rejected) {
		user = rejected.User
	}
	s.broker.metrics.authentications.WithLabelValues(s.client.Endpoint().Name, s.auth.state.Mechanism(), "refused").Inc()
	who := s.who()
	who.User = user
	s.broker.opts.Audit.Refused(who, audit.LogIn, s.auth.state.Mechanism(), why.Error())
}

// token serves a raw SASL token, which is not wrapped in a Kafka request.
func (s *session) token(frame []byte) func() {
	token := s.copyBody(frame)
	return func() {
		defer s.broker.opts.Memory.Give(int64(len(token)))
		reply, _, err := s.auth.next(s, token)
		if err != nil { // the raw token exchange has no error field, so close the connection
			s.client.Close(err)
			return
		}
		if reply == nil { // GSSAPI ends with a token of the client
			return
		}
		out := s.client.Out()
		n := uint32(len(reply))
		out = append(out, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
		s.client.SetOut(append(out, reply...))
	}
}

// userSessions indexes the authenticated connections by user, so that a deleted user's connections can be closed.
type userSessions struct {
	mu    sync.Mutex
	users map[string]map[*session]struct{}
}

func (l *userSessions) add(s *session) {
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

func (l *userSessions) remove(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.users[s.user], s)
	if len(l.users[s.user]) == 0 {
		delete(l.users, s.user)
	}
}

// errNoUser closes the connections of a deleted user.
var errNoUser = errors.New("broker: the user was deleted")

// of returns the connections of a user.
func (l *userSessions) of(user string) []*session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.users[user]))
}

// Users returns the SASL users from the newest metadata image that this broker has received.
func (b *Broker) Users() *sasl.Users { return b.users.Load() }

// OnImage implements metadata.Subscriber. It closes the connections of deleted users. A concurrent
// authentication is not missed, because it checks the users again after it has added its connection to the
// index.
func (b *Broker) OnImage(img *metadata.Image, d *metadata.Delta) {
	b.users.Store(sasl.UsersOf(img, b.users.Load()))
	for _, user := range d.DeletedUsers() {
		for _, s := range b.userSessions.of(user) {
			if !s.auth.named.Load() {
				s.client.Close(errNoUser)
			}
		}
	}
}
