package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// withLogins has every client log in.
func withLogins(b *box) {
	b.logins = &Authentication{
		Server: &sasl.Server{
			Mechanisms: func() []string { return sasl.Mechanisms }, Users: func() *sasl.Users { return b.broker.Users() }, Passwords: map[string]string{"root": "way in"},
		},
		Receive: 512 << 10, Delay: 100 * time.Millisecond,
	}
}

// user gives a user a password in both mechanisms, or without one takes the user away.
func (b *box) user(name, password string) {
	b.t.Helper()
	cmd := &clusterv1.AlterScramCredentials{}
	for _, m := range metadata.ScramMechanisms {
		if password == "" {
			cmd.Removals = []*clusterv1.AlterScramCredentials_Removal{{User: name, Mechanism: int32(m)}}
		} else {
			c, err := sasl.NewCredential(name, m, password, nil, sasl.DefaultIterations)
			b.must(err)
			cmd.Credentials = []*clusterv1.AlterScramCredentials_Credential{{
				User: name, Mechanism: int32(m), Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey,
			}}
		}
		a := b.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_AlterScramCredentials{AlterScramCredentials: cmd}})
		for _, r := range a.GetAlterScramCredentials().GetResults() {
			if r.GetCode() != 0 {
				b.t.Fatal(r.GetMessage())
			}
		}
	}
}

// as returns the ways in which kgo logs a user in.
func as(user, password string) map[string]kgosasl.Mechanism {
	return map[string]kgosasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
	}
}

// ping logs a client in and makes one request.
func (b *box) ping(m kgosasl.Mechanism) error {
	ctx, cancel := context.WithTimeout(b.t.Context(), 10*time.Second)
	defer cancel()
	cl := b.client(kgo.SASL(m), kgo.RequestRetries(0))
	defer cl.Close()
	return cl.Ping(ctx)
}

// TestTrap51_LoginsOfClients: the handshakes, proofs, nonces and order of logins are those of package sasl; here a real client uses them.
func TestTrap51_LoginsOfClients(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("alice", "secret")
		for name, m := range as("alice", "secret") {
			if err := b.ping(m); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		for _, wrong := range []map[string]kgosasl.Mechanism{as("alice", "Secret"), as("bob", "secret")} {
			for name, m := range wrong {
				began := time.Now()
				if err := b.ping(m); !errors.Is(err, kerr.SaslAuthenticationFailed) || strings.Contains(err.Error(), "exist") {
					t.Errorf("%s with a wrong password: %v", name, err)
				}
				if took := time.Since(began); took < b.logins.Delay {
					t.Errorf("%s is refused after %s", name, took)
				}
			}
		}
		wantEqual(t, "a password of the node's own", b.ping(as("root", "way in")["PLAIN"]), nil)
		wantEqual(t, "accepted", b.counter("chronik_logins_total", "PLAINTEXT", "SCRAM-SHA-256", "accepted"), 1)
		wantEqual(t, "refused", b.counter("chronik_logins_total", "PLAINTEXT", "PLAIN", "refused"), 2)
	}, withLogins)
}

// Before a login every API but three closes the connection, and nothing is done, with TLS and without.
func TestNothingIsServedBeforeALogin(t *testing.T) {
	authority := certstest.New(t, "authority")
	config := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{authority.Server("b1").Pair(t)}}
	secure := &listener.Endpoint{Name: "PLAINTEXT", SASL: true, TLS: func() *tls.Config { return config }}
	trust := authority.Trust()
	issued := time.Now() // in the bubble it is another year
	trust.Time = func() time.Time { return issued }
	for _, at := range []*listener.Endpoint{{Name: "PLAINTEXT", SASL: true}, secure} {
		inBox(t, func(t *testing.T, b *box) {
			dial := func() *rawConn {
				c := b.dial()
				if at == secure {
					c.conn = tls.Client(c.conn, trust)
				}
				return c
			}
			w := &rightsWorld{t: t, ids: map[string]metadata.ID{seen: b.topic(seen, 1)}}
			before, asked := b.ctl.Image().Index(), len(b.ctl.asked)
			for _, row := range apis() {
				for version := row.min; version <= row.max; version++ {
					c := dial()
					req := questions[row.key][0].ask(w, version)
					if v, ok := req.(*kmsg.ApiVersionsRequest); ok {
						v.NodeID = -1
					}
					req.SetVersion(version)
					_, err := c.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
					b.must(err)
					_ = c.conn.SetReadDeadline(time.Now().Add(time.Second))
					n, _ := c.conn.Read(make([]byte, 4))
					if served := n > 0; served != (row.key == apiVersionsKey || row.key == saslHandshakeKey || row.key == saslAuthenticateKey) {
						t.Errorf("%s version %d is served: %v", row.name, version, served)
					}
					c.conn.Close()
				}
			}
			wantEqual(t, "commands", len(b.ctl.asked), asked)
			wantEqual(t, "changes", b.ctl.Image().Index(), before)
			p, err := b.broker.opts.Replicas.ByName([]byte(seen), 0)
			b.must(err)
			wantEqual(t, "records", p.HighWatermark(), 0)
			c := dial()
			c.conn.Write([]byte{0, 1, 0, 1, 0, 3, 0, 12}) // the beginning of a Metadata request that is too long
			wantEqual(t, "a long request closes the connection before it is read", c.closed(), true)
		}, withLogins, func(b *box) { b.at = at })
	}
}

// handshake asks for a mechanism.
func (c *rawConn) handshake(mechanism string, version int16) *kmsg.SASLHandshakeResponse {
	c.t.Helper()
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = mechanism
	return do[*kmsg.SASLHandshakeResponse](c, req, version)
}

// plain logs in with PLAIN.
func (c *rawConn) plain(user, password string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	c.handshake("PLAIN", 1)
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.SASLAuthBytes = []byte("\x00" + user + "\x00" + password)
	return do[*kmsg.SASLAuthenticateResponse](c, req, 2)
}

// After SaslHandshake 0 tokens come without requests around them, and some are shorter than any request.
func TestBareTokens(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("a", "b")
		c := b.dial()
		wantEqual(t, "handshake", c.handshake("PLAIN", 0).ErrorCode, codeNone)
		c.writeRaw([]byte("\x00a\x00b"))
		wantEqual(t, "the answer", len(c.readRaw()), 0)
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)

		c = b.dial()
		c.handshake("PLAIN", 0)
		c.writeRaw([]byte("\x00a\x00c"))
		wantEqual(t, "a wrong password closes the connection", c.closed(), true)

		c = b.dial()
		c.handshake("PLAIN", 0)
		c.conn.Write([]byte{0, 8, 0, 1})
		wantEqual(t, "so does a token of more than sasl.server.max.receive.size", c.closed(), true)
	}, withLogins)
}

// A client that waits for its refusal holds no read buffer, only its token: many wrong passwords keep nobody else out.
func TestRefusedClientsHoldLittle(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c, bare := b.dial(), b.dial()
		c.handshake("PLAIN", 1)
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.SASLAuthBytes = []byte("\x00a\x00wrong")
		for tag := range uint32(100_000) {
			req.UnknownTags.Set(tag, nil)
		}
		c.send(req, 2)
		synctest.Wait()
		wantEqual(t, "bytes of the account", b.broker.opts.Memory.Used(), len(req.SASLAuthBytes))
		time.Sleep(time.Second)
		bare.handshake("PLAIN", 0)
		bare.writeRaw(make([]byte, 1000))
		synctest.Wait()
		wantEqual(t, "bytes of the account for a token", b.broker.opts.Memory.Used(), 1000)
		time.Sleep(time.Second)
		wantEqual(t, "bytes that are left", b.broker.opts.Memory.Used(), 0)
		unknown := b.dial()
		ask := kmsg.NewPtrSASLHandshakeRequest()
		ask.Mechanism = "GSSAPI"
		unknown.send(ask, 1)
		synctest.Wait()
		wantEqual(t, "bytes of the account for a mechanism that is not offered", b.broker.opts.Memory.Used(), 0)
	}, withLogins)
}

// While others have all turns to hash passwords, clients of known users log in, and so do those of SCRAM.
func TestKnownClientsDoNotWaitForAFlood(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("a", "b")
		wantEqual(t, "the first login", b.dial().plain("a", "b").ErrorCode, codeNone)
		turns := runtime.GOMAXPROCS(0) // more than there are
		ctx, cancel := context.WithCancel(t.Context())
		for range turns {
			go func() { _, _ = b.broker.hashing.Take(ctx, "10.9.9.9") }()
		}
		synctest.Wait()
		wantEqual(t, "a known password", b.dial().plain("a", "b").ErrorCode, codeNone)
		wantEqual(t, "one that the node names", b.dial().plain("root", "way in").ErrorCode, codeNone)
		b.must(b.ping(as("a", "b")["SCRAM-SHA-256"]))
		other := b.dial()
		other.handshake("PLAIN", 1)
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.SASLAuthBytes = []byte("\x00a\x00guess")
		read, answered := other.send(req, 2), make(chan int16, 1)
		go func() { answered <- read().(*kmsg.SASLAuthenticateResponse).ErrorCode }()
		time.Sleep(time.Second)
		wantEqual(t, "guesses answered out of turn", len(answered), 0)
		cancel()
		for range max(turns/2, 1) {
			b.broker.hashing.Give()
		}
		wantEqual(t, "a guess, when it has its turn", <-answered, codeSASLAuthenticationFailed)
	}, withLogins)
}

func TestHandshakes(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("a", "b")
		c := b.dial()
		resp := c.handshake("GSSAPI", 1)
		wantEqual(t, "not offered", []any{resp.ErrorCode, resp.SupportedMechanisms}, []any{codeUnsupportedSASLMechanism, sasl.Mechanisms})
		wantEqual(t, "the connection ends", c.closed(), true)

		c = b.dial()
		c.handshake("PLAIN", 1)
		req := kmsg.NewPtrMetadataRequest()
		req.SetVersion(12)
		c.conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 9))
		wantEqual(t, "another request in the middle of a login", c.closed(), true)

		c = b.dial()
		wantEqual(t, "login", c.plain("a", "b").ErrorCode, codeNone)
		wantEqual(t, "a login that does not end is not renewed", c.handshake("PLAIN", 1).ErrorCode, codeIllegalSASLState)
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)
	}, withLogins)
}

// A login that ends is renewed on the same connection, late too; any other request closes it then (KIP-368).
func TestLoginsEnd(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.logins.Renewal = func(string) time.Duration { return 2 * time.Second }
		b.user("a", "b")
		b.user("c", "d")
		topic := b.topicOf("t", 1)
		login := func(c *rawConn, user, password string) {
			t.Helper()
			resp := c.plain(user, password)
			wantEqual(t, "login", fmt.Sprint(resp.ErrorCode, " for ", resp.SessionLifetimeMillis), "0 for 2000")
		}
		c := b.dial()
		login(c, "a", "b")
		time.Sleep(1900 * time.Millisecond)
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)
		login(c, "a", "b")
		wantEqual(t, "renewed again at once", c.handshake("PLAIN", 1).ErrorCode, codeIllegalSASLState)
		time.Sleep(5 * time.Second)
		login(c, "a", "b")

		// A fetch that waits beyond the end gets no records.
		other := b.dial()
		login(other, "a", "b")
		time.Sleep(time.Second)
		req := fetchOf(topic, 0)
		req.MaxWaitMillis, req.MinBytes = 5000, 1
		read := c.send(req, 12)
		synctest.Wait()
		time.Sleep(1500 * time.Millisecond)
		login(other, "a", "b")
		produceTo(other, 11, produceOf(topic, acksAll, batchOf(t, nil, "late")))
		for _, rt := range read().(*kmsg.FetchResponse).Topics {
			for _, p := range rt.Partitions {
				wantEqual(t, "records", len(p.RecordBatches), 0)
			}
		}
		c.send(kmsg.NewPtrMetadataRequest(), 12)
		wantEqual(t, "a request after the end closes the connection", c.closed(), true)
		wantEqual(t, "counted", b.counter("chronik_expired_logins_closed_total"), 1)

		time.Sleep(time.Second)
		wantEqual(t, "as another user", other.plain("c", "d").ErrorCode, codeSASLAuthenticationFailed)
		wantEqual(t, "the connection ends", other.closed(), true)
	}, withLogins)
}

// A mechanism that is taken away renews no login.
func TestMechanismsThatAreTakenAway(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.logins.Renewal = func(string) time.Duration { return time.Minute }
		offered := sasl.Mechanisms
		b.logins.Server.Mechanisms = func() []string { return offered }
		b.user("a", "b")
		c := b.dial()
		wantEqual(t, "login", c.plain("a", "b").ErrorCode, codeNone)
		wantEqual(t, "renewed", c.plain("a", "b").ErrorCode, codeNone)
		time.Sleep(renewEvery)
		offered = sasl.Mechanisms[1:]
		resp := c.handshake("PLAIN", 1)
		wantEqual(t, "without PLAIN", []any{resp.ErrorCode, resp.SupportedMechanisms}, []any{codeUnsupportedSASLMechanism, sasl.Mechanisms[1:]})
		wantEqual(t, "the connection ends", c.closed(), true)
	}, withLogins)
}

// The connections of a deleted user are closed, also while a fetch waits. A new password closes none.
func TestDeletedUsersAreGone(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("a", "b")
		b.user("stays", "b")
		topic := b.topicOf("t", 1)
		c, stays := b.dial(), b.dial()
		c.plain("a", "b")
		stays.plain("stays", "b")
		b.user("a", "new")
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)
		req := fetchOf(topic, 0)
		req.MaxWaitMillis, req.MinBytes = 5000, 1
		c.send(req, 12)
		synctest.Wait()
		b.user("a", "")
		wantEqual(t, "closed", c.closed(), true)
		do[*kmsg.MetadataResponse](stays, kmsg.NewPtrMetadataRequest(), 12)
		synctest.Wait()
		wantEqual(t, "connections that are remembered", len(b.broker.userSessions.of("a")), 0)
	}, withLogins)
}

// authenticate sends one message of a login.
func (c *rawConn) authenticate(message []byte) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.SASLAuthBytes = message
	return do[*kmsg.SASLAuthenticateResponse](c, req, 2)
}

// logIn logs in as kgo does.
func (c *rawConn) logIn(m kgosasl.Mechanism) {
	c.t.Helper()
	c.handshake(m.Name(), 1)
	exchange, message, err := m.Authenticate(c.t.Context(), "b1")
	for done := false; err == nil && !done; {
		resp := c.authenticate(message)
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			done, message, err = exchange.Challenge(resp.SASLAuthBytes)
		}
	}
	if err != nil {
		c.t.Fatalf("%s: %v", m.Name(), err)
	}
}

// A user whom the node's own settings name too keeps the connections whose last login was with the password from there, and no others.
func TestDeletedUsersWhomTheNodeNames(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.logins.Renewal = func(string) time.Duration { return time.Hour }
		b.user("root", "b")
		own, stored := as("root", "way in")["PLAIN"], as("root", "b")
		cases := []struct {
			what   string
			logins []kgosasl.Mechanism
			closed bool
			c      *rawConn
		}{
			{what: "SCRAM", logins: []kgosasl.Mechanism{stored["SCRAM-SHA-256"]}, closed: true},
			{what: "PLAIN with the cluster's password", logins: []kgosasl.Mechanism{stored["PLAIN"]}, closed: true},
			{what: "renewed with the cluster's", logins: []kgosasl.Mechanism{own, stored["PLAIN"]}, closed: true},
			{what: "PLAIN with the node's password", logins: []kgosasl.Mechanism{own}},
			{what: "renewed with the node's", logins: []kgosasl.Mechanism{stored["PLAIN"], own}},
		}
		for i := range cases {
			cases[i].c = b.dial()
			for _, m := range cases[i].logins {
				cases[i].c.logIn(m)
			}
		}
		b.user("root", "")
		for _, tt := range cases {
			wantEqual(t, tt.what+": closed", tt.c.closed(), tt.closed)
		}
	}, withLogins)
}

// heard is what a node hears late: one delta for all that has happened meanwhile.
type heard struct{ delta metadata.Delta }

func (h *heard) OnImage(_ *metadata.Image, d *metadata.Delta) { h.delta.Merge(d) }

// A user who was deleted and made again has lost its connections also where both is heard at once, or only seen in a snapshot.
func TestUsersWhoAreMadeAgain(t *testing.T) {
	for _, restored := range []bool{false, true} {
		inBox(t, func(t *testing.T, b *box) {
			b.user("a", "b")
			b.user("stays", "b")
			c, stays := b.dial(), b.dial()
			c.plain("a", "b")
			stays.plain("stays", "b")
			before, late := b.ctl.Image(), &heard{}
			b.ctl.subscribe(late)
			b.user("a", "")
			b.user("a", "b")
			delta := &late.delta
			if restored {
				delta = metadata.Diff(before, b.ctl.Image())
			} else {
				b.user("stays", "new")
			}
			b.broker.OnImage(b.ctl.Image(), delta)
			wantEqual(t, "closed", c.closed(), true)
			do[*kmsg.MetadataResponse](stays, kmsg.NewPtrMetadataRequest(), 12)
		}, withLogins)
	}
}

// So has one who was made again while its password was checked.
func TestUsersWhoAreMadeAgainDuringALogin(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("a", "b")
		b.logins.Server.Passwords["a"] = "of the node" // which is not the one that is sent
		wantEqual(t, "the first login", b.dial().plain("a", "b").ErrorCode, codeNone)
		asked := 0
		b.logins.Server.Users = func() *sasl.Users {
			users := b.broker.Users()
			asked++
			if asked == 2 { // the first question is whether the password must be hashed
				b.user("a", "")
				b.user("a", "b")
			}
			return users
		}
		c := b.dial()
		c.handshake("PLAIN", 1)
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.SASLAuthBytes = []byte("\x00a\x00b")
		c.send(req, 2)
		wantEqual(t, "closed", c.closed(), true)
		wantEqual(t, "questions", asked, 2)
	}, withLogins)
}

// Quotas and the controller know the user.
func TestTheUserIsReal(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("a", "b")
		user, percent := "a", 1.0
		b.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_AlterClientQuotas{AlterClientQuotas: &clusterv1.AlterClientQuotas{
			Entries: []*clusterv1.AlterClientQuotas_Entry{{Entity: &clusterv1.QuotaEntity{User: &user}, Changes: []*clusterv1.QuotaValue{{Key: "request_percentage", Value: &percent}}}},
		}}})
		c := b.dial()
		c.plain("a", "b")
		b.broker.opts.Quotas.Client(nil, "a", "raw").Charge(quota.Request, 1e4)
		wantEqual(t, "throttled", do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12).ThrottleMillis > 0, true)
		req := kmsg.NewPtrDeleteTopicsRequest()
		rt := kmsg.NewDeleteTopicsRequestTopic()
		rt.Topic = kmsg.StringPtr("nobody")
		req.Topics = append(req.Topics, rt)
		do[*kmsg.DeleteTopicsResponse](c, req, 6)
		wantEqual(t, "the command is from", b.ctl.asked[len(b.ctl.asked)-1].GetClient().GetUser(), "a")
	}, withLogins)
}

// A client that renews its logins works on for a minute without an error, although each login ends after two seconds.
func TestClientsRenewTheirLogins(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.logins.Renewal = func(string) time.Duration { return 2 * time.Second }
		b.user("alice", "secret")
		b.topic("t", 1)
		for name, m := range as("alice", "secret") {
			cl := b.client(kgo.SASL(m), kgo.RequestRetries(0), kgo.ConsumeTopics("t"), kgo.DefaultProduceTopic("t"), kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))
			got, sent := 0, 0
			for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
				if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
					t.Fatalf("%s after %s: %v", name, time.Since(began), err)
				}
				sent++
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
				fetches := cl.PollFetches(ctx)
				cancel()
				for _, e := range fetches.Errors() {
					if !errors.Is(e.Err, context.DeadlineExceeded) {
						t.Fatalf("%s after %s: %v", name, time.Since(began), e.Err)
					}
				}
				got += fetches.NumRecords()
			}
			if accepted := b.counter("chronik_logins_total", "PLAINTEXT", name, "accepted"); accepted < 30 || got < sent/2 {
				t.Errorf("%s: %v logins in a minute, %d of %d records read", name, accepted, got, sent)
			}
			cl.Close()
		}
		wantEqual(t, "connections closed for a late request", b.counter("chronik_expired_logins_closed_total"), 0)
	}, withLogins)
}

// A login with a token ends with the token. A refused one is counted when the client is told, for many clients say nothing more.
func TestTokensOfClients(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		left := int64(2000)
		b.logins.Server.Mechanisms = func() []string { return []string{sasl.OAuthBearer} }
		b.logins.Server.Tokens = func(token string) (string, int64, error) {
			if token != "of alice" {
				return "", 0, errors.New("it has ended")
			}
			return "alice", b.broker.opts.Clock.NowMillis() + left, nil
		}
		for token, want := range map[string]error{"of alice": nil, "of bob": kerr.SaslAuthenticationFailed} {
			if err := b.ping(oauth.Auth{Token: token}.AsMechanism()); !errors.Is(err, want) {
				t.Errorf("the token %s: %v", token, err)
			}
		}
		wantEqual(t, "counted", b.counter("chronik_logins_total", "PLAINTEXT", sasl.OAuthBearer, "refused"), 1)

		send := func(c *rawConn, token string) *kmsg.SASLAuthenticateResponse {
			req := kmsg.NewPtrSASLAuthenticateRequest()
			req.SASLAuthBytes = []byte(token)
			return do[*kmsg.SASLAuthenticateResponse](c, req, 2)
		}
		c := b.dial()
		c.handshake(sasl.OAuthBearer, 1)
		wantEqual(t, "lifetime", send(c, "n,,\x01auth=Bearer of alice\x01\x01").SessionLifetimeMillis, 2000)
		b.user("somebody", "else")
		do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12)
		time.Sleep(2100 * time.Millisecond)
		c.send(kmsg.NewPtrMetadataRequest(), 12)
		wantEqual(t, "a request after the end closes the connection", c.closed(), true)

		left = -1000 // as far as clocks may differ
		c = b.dial()
		c.handshake(sasl.OAuthBearer, 0)
		c.writeRaw([]byte("n,,\x01auth=Bearer of alice\x01\x01"))
		wantEqual(t, "the answer to a bare token", len(c.readRaw()), 0)
		c.send(kmsg.NewPtrMetadataRequest(), 12)
		wantEqual(t, "a token that has ended lets nothing but a renewal follow", c.closed(), true)

		c = b.dial()
		c.handshake(sasl.OAuthBearer, 1)
		const why = `{"status":"invalid_token"}`
		first := send(c, "n,,\x01auth=Bearer of bob\x01\x01")
		wantEqual(t, "the first answer", []any{first.ErrorCode, string(first.SASLAuthBytes)}, []any{codeNone, why})
		wantEqual(t, "counted at once", b.counter("chronik_logins_total", "PLAINTEXT", sasl.OAuthBearer, "refused"), 2)
		last := send(c, "\x01")
		wantEqual(t, "the last answer", []any{last.ErrorCode, *last.ErrorMessage}, []any{codeSASLAuthenticationFailed, why})
		wantEqual(t, "the connection ends", c.closed(), true)
		wantEqual(t, "counted once", b.counter("chronik_logins_total", "PLAINTEXT", sasl.OAuthBearer, "refused"), 2)
	}, withLogins)
}

// A stranger can give any client id. What he does before a login takes nothing of the quota that clients with that id have.
func TestStrangersUseNoQuotas(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.user("alice", "secret")
		c := b.dial()
		wantEqual(t, "login", c.plain("alice", "secret").ErrorCode, codeNone)
		set := do[*kmsg.AlterClientQuotasResponse](c, quotaRequest("client-id=raw request_percentage=1"), 1)
		wantEqual(t, "quota", set.Entries[0].ErrorCode, codeNone)
		for range 20 {
			wantEqual(t, "a wrong password", b.dial().plain("alice", "wrong").ErrorCode, codeSASLAuthenticationFailed)
		}
		wantEqual(t, "throttle time", do[*kmsg.MetadataResponse](c, kmsg.NewPtrMetadataRequest(), 12).ThrottleMillis, 0)
	}, withLogins)
}
