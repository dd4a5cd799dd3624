package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/jaas"
	"github.com/chronik-stream/chronik/internal/security/oauth"
)

// number reads a property that was checked.
func number(text string) int64 {
	v, _ := strconv.ParseInt(text, 10, 64)
	return v
}

// logins says how the client of a connection must log in, by the properties that are in force when it connects; nil if it must not. The mechanisms, and when
// logins end, are those in force at each login.
func (n *Node) logins(c *listener.Client) *broker.Authentication {
	at := c.Endpoint()
	if !at.SASL {
		return nil
	}
	port := n.net.ports[slices.IndexFunc(n.net.ports, func(p *clientPort) bool { return p.endpoint == at })]
	logins := n.loginsAt(at, n.checkToken(c, port.tokens))
	if port.kerberos != nil {
		logins.Server.Kerberos = func() sasl.KerberosExchange { return port.kerberos.Begin() }
	}
	return logins
}

// loginsAt makes the logins of a listener of its properties.
func (n *Node) loginsAt(at *listener.Endpoint, tokens func(string) (user string, ends int64, err error)) *broker.Authentication {
	return &broker.Authentication{
		Server: &sasl.Server{
			Mechanisms: func() []string { return config.Items(at.Setting("sasl.enabled.mechanisms")) },
			Users:      n.broker.Users,
			Passwords:  jaas.PlainPasswords(at.Setting("plain.sasl.jaas.config")),
			Tokens:     tokens,
		},
		Receive: int(number(at.Setting("sasl.server.max.receive.size"))),
		Delay:   broker.AuthDuration(number(at.Setting("connection.failed.authentication.delay.ms"))),
		Renewal: func(mechanism string) time.Duration {
			text := at.Setting(strings.ToLower(mechanism) + ".connections.max.reauth.ms")
			if text == "" {
				text = at.Setting("connections.max.reauth.ms")
			}
			return broker.AuthDuration(number(text))
		},
	}
}

// tokenTimeout is how long a login with a token may wait for the keys of the identity provider.
const tokenTimeout = 10 * time.Second

// checkToken returns what checks the token of a client, nil if its listener knows no identity provider.
func (n *Node) checkToken(c *listener.Client, tokens *oauth.Checker) func(string) (user string, ends int64, err error) {
	if tokens == nil {
		return nil
	}
	return func(token string) (string, int64, error) {
		ctx, done := c.UntilStopped()
		defer done()
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		t, err := tokens.Check(ctx, token, func(work func()) error { return n.broker.InTurn(ctx, c.Host(), work) })
		if errors.Is(err, oauth.ErrUndecided) {
			c.Close(err) // without an answer, so that the client tries again: many give up for good when they are refused
		}
		return t.User, t.Ends, err
	}
}

// keysComponent refreshes the signing keys of a listener, and reports if that fails.
func keysComponent(tokens *oauth.Checker, listener string, node int32) component {
	place := fmt.Sprintf("listener %s of node %d", listener, node)
	return component{name: "OAuth key refresh", run: tokens.Run, problems: func() []problem.Problem { return tokens.Problems(place) }}
}

// newTokens returns what checks the tokens at a listener, nil if that knows no identity provider.
func (n *Node) newTokens(l *config.Listener) (*oauth.Checker, error) {
	setting := func(property string) string { return n.cfg.ForTokens(l.Name, property).Text }
	o := n.tokenOptions(setting)
	if !l.Protocol.SASL() || o.URL == "" {
		return nil, nil
	}
	module := n.cfg.ForListener(l.Name, "oauthbearer.sasl.jaas.config")
	transport := certs.ProviderTransport{Options: jaas.Options(module.Text, jaas.OAuthBearer), ReadFile: n.readStore}
	if err := transport.Check(); err != nil && strings.HasPrefix(strings.ToLower(o.URL), "https:") {
		return nil, &config.Error{Place: module.Origin.Place, Name: module.Property.Name, Why: "option " + err.Error()}
	}
	o.Transport = transport
	if setting("sasl.oauthbearer.allow.unverified.issuer") == "true" || setting("sasl.oauthbearer.allow.unverified.audience") == "true" {
		n.log.Warn("OAuth issuer or audience is not verified; tokens issued by or for others may be accepted", "listener", l.Name)
	}
	o.Logger = n.log.With("listener", l.Name)
	return oauth.New(o), nil
}

// tokenOptions says how tokens are checked, by the properties of a listener.
func (n *Node) tokenOptions(setting func(property string) string) oauth.Options {
	ms := func(text string) time.Duration { return broker.AuthDuration(number(text)) }
	return oauth.Options{
		URL: setting("sasl.oauthbearer.jwks.endpoint.url"), Allowed: config.CheckKeysURL, FS: n.env.FS, Clock: n.env.Clock,
		Issuer: setting("sasl.oauthbearer.expected.issuer"), Audience: config.Items(setting("sasl.oauthbearer.expected.audience")),
		SubjectClaim: setting("sasl.oauthbearer.sub.claim.name"), Skew: time.Duration(number(setting("sasl.oauthbearer.clock.skew.seconds"))) * time.Second,
		Refresh: ms(setting("sasl.oauthbearer.jwks.endpoint.refresh.ms")),
		Retry:   ms(setting("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")), LongestWait: ms(setting("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")),
	}
}
