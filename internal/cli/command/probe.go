package command

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

// refusal is the error of a node that answers, and does not take this client as it comes: with a wrong password, without TLS.
type refusal struct{ error }

// Unwrap returns the reason.
func (r refusal) Unwrap() error { return r.error }

// ErrWrongPassword is the reason for which a node rejects a user's credentials.
var ErrWrongPassword = errors.New("wrong password or unknown user")

func refusef(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

// findReachable connects to each seed as the client will, logs in, and returns those that answer. The client library would also try the others,
// and wait. So a wrong address or password is reported at once. A node that is starting accepts connections before it answers.
func (c *Client) findReachable(ctx context.Context, seeds []string) ([]string, error) {
	const grace = 200 * time.Millisecond // for the others, once one has answered
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		seed int
		err  error
	}
	answers := make(chan answer, len(seeds))
	for i, seed := range seeds {
		go func() { answers <- answer{i, c.probeUntilDecided(ctx, seed)} }()
	}
	var reachable []string
	var first error
	refused := false // by first, which goes before that others cannot be reached
	enough := make(<-chan time.Time)
	for range seeds {
		select {
		case a := <-answers:
			var no refusal
			switch {
			case a.err == nil:
				reachable = append(reachable, seeds[a.seed])
				enough = time.After(grace)
			case errors.As(a.err, &no) && !refused: // nodes can differ while a cluster is being secured
				first, refused = a.err, true
				if len(reachable) == 0 {
					enough = time.After(5 * grace)
				}
			case first == nil, !refused && errors.As(a.err, new(undecided)):
				first = a.err
			}
			continue
		case <-enough:
		}
		break
	}
	switch {
	case len(reachable) > 0:
		return reachable, nil
	case c.cmd.Context().Err() != nil:
		return nil, errors.New("interrupted")
	case len(seeds) > 1 && !refused:
		return nil, fmt.Errorf("none of the %d bootstrap servers responded: %w", len(seeds), first)
	default:
		return nil, first
	}
}

// probe returns no error if Kafka answers at an address and lets this client in, by one of the logins that it has.
func (c *Client) probe(ctx context.Context, seed string, login int) error {
	conn, err := c.dial(ctx, seed)
	if err != nil {
		return fmt.Errorf("cannot reach Kafka at %s: %w; start a node with 'chronik-server', or specify another address with -b", seed, client.Cause(err))
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	p := &prober{Conn: conn}
	if c.security.TLS != nil {
		encrypted := tls.Client(conn, c.tlsFor(seed))
		if err := encrypted.HandshakeContext(ctx); err != nil {
			return c.handshakeError(ctx, seed, err)
		}
		p.Conn = encrypted
	}
	err = p.ask(kmsg.NewPtrApiVersionsRequest(), nil)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s accepted the connection but did not respond within %v: the node is starting or stalled, or this is not a Kafka port; "+
			"check 'chronik-server health'", seed, c.Timeout)
	case errors.Is(err, errOther):
		return fmt.Errorf("%s is not a Kafka port; specify the Kafka port with -b", seed)
	case aboutOurs(err):
		return c.certificateRefused(seed)
	case err != nil && c.security.TLS == nil && c.speaksTLS(ctx, seed):
		return c.tlsRequired(seed)
	case err != nil:
		return fmt.Errorf("%s closed the connection: this is not a Kafka port, or the node is waiting for its peers or at its connection limit; run 'chronik-server health' on that node: %w", seed, client.Cause(err))
	}
	if len(c.security.Logins) > 0 {
		return c.login(ctx, p, seed, login)
	}
	metadata := kmsg.NewPtrMetadataRequest() // of no topic
	metadata.Version, metadata.Topics = 4, []kmsg.MetadataRequestTopic{}
	if err := p.ask(metadata, nil); err != nil && c.wantsLogin(ctx, seed) {
		return refusef("%s requires authentication; set -X sasl.username=NAME, and enter the password at the prompt or set it in CHRONIK_CLIENT_SASL_PASSWORD or the --command-config file; for Kerberos, set -X sasl.mechanism=GSSAPI; "+
			"if security.protocol is set, it must start with SASL_", seed)
	} else if err != nil {
		return fmt.Errorf("%s closed the connection: the node is shutting down or at its connection limit: %w", seed, client.Cause(err))
	}
	return nil
}

func (c *Client) tlsRequired(seed string) error {
	protocol := "SSL (or SASL_SSL with a user)"
	if len(c.security.Logins) > 0 {
		protocol = "SASL_SSL"
	}
	return refusef("%s requires TLS; set -X security.protocol=%s, and -X ssl.ca.location=FILE with the CA that issued its certificate", seed, protocol)
}

func (c *Client) dial(ctx context.Context, seed string) (net.Conn, error) {
	return (&net.Dialer{Timeout: min(c.Timeout, 5*time.Second)}).DialContext(ctx, "tcp", seed)
}

func (c *Client) tlsFor(seed string) *tls.Config {
	host, _, _ := net.SplitHostPort(seed)
	config := c.security.TLS
	if c.stores != nil {
		// The initial stores apply if the files are pipes, have been removed, or are being written.
		if renewed, err := c.stores.TLS(); err == nil {
			config = renewed
		}
	}
	return certs.ForHost(config, host)
}

func (c *Client) dialTLS(ctx context.Context, network, addr string) (net.Conn, error) {
	d := tls.Dialer{NetDialer: &net.Dialer{Timeout: min(c.Timeout, 5*time.Second)}, Config: c.tlsFor(addr)}
	return d.DialContext(ctx, network, addr)
}

// speaksTLS reports whether a port that closes plaintext connections answers to TLS.
func (c *Client) speaksTLS(ctx context.Context, seed string) bool {
	conn, err := c.dial(ctx, seed)
	if err != nil {
		return false
	}
	defer conn.Close()
	met := false
	_ = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { // nothing is sent
		met = true
		return errors.New("enough")
	}}).HandshakeContext(ctx)
	return met
}

// wantsLogin reports whether a port that has closed the connection of a client without a login is one for logins.
func (c *Client) wantsLogin(ctx context.Context, seed string) bool {
	conn, err := c.dial(ctx, seed)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if c.security.TLS != nil {
		conn = tls.Client(conn, c.tlsFor(seed))
	}
	var offer kmsg.SASLHandshakeResponse
	err = (&prober{Conn: conn}).ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "NONE"}, &offer)
	return err == nil && kerr.ErrorForCode(offer.ErrorCode) == kerr.UnsupportedSaslMechanism
}

// speaksPlaintext reports whether Kafka answers without TLS.
func (c *Client) speaksPlaintext(ctx context.Context, seed string) bool {
	conn, err := c.dial(ctx, seed)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	return (&prober{Conn: conn}).ask(kmsg.NewPtrApiVersionsRequest(), nil) == nil
}

// login logs in, and says what to mend if the node does not let the client in.
func (c *Client) login(ctx context.Context, p *prober, seed string, login int) error {
	m := c.security.Logins[login]
	var offer kmsg.SASLHandshakeResponse
	err := p.ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: m.Name()}, &offer)
	if err == nil && kerr.ErrorForCode(offer.ErrorCode) == kerr.UnsupportedSaslMechanism {
		at := slices.IndexFunc(c.security.Logins, func(m sasl.Mechanism) bool { return slices.Contains(offer.SupportedMechanisms, m.Name()) })
		if at < 0 || at == login {
			slices.Sort(offer.SupportedMechanisms)
			return refusef("%s does not enable the SASL mechanism %s; set -X sasl.mechanism=%s", seed, m.Name(), strings.Join(offer.SupportedMechanisms, " or "))
		}
		return c.probe(ctx, seed, at) // on another connection: the node closes this one
	}
	if err == nil {
		err = kerr.ErrorForCode(offer.ErrorCode)
	}
	if errors.Is(err, kerr.IllegalSaslState) {
		instead := "PLAINTEXT"
		if c.security.TLS != nil {
			instead = "SSL"
		}
		return refusef("%s does not use SASL; set -X security.protocol=%s, or specify another port with -b", seed, instead)
	}
	if err != nil {
		return fmt.Errorf("%s: the SASL handshake failed: %w", seed, client.Cause(err))
	}
	session, message, err := m.Authenticate(ctx, seed)
	if err != nil { // a network error is not about the node, so its context must stay
		return fmt.Errorf("%s: authentication with %s failed: %w", seed, m.Name(), err)
	}
	for done := false; err == nil && (!done || len(message) > 0); {
		var answer kmsg.SASLAuthenticateResponse
		if err = p.ask(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}, &answer); err != nil {
			if cause := undecidedCause(seed, m.Name()); cause != nil && isHangUp(err) {
				return cause
			}
			break
		}
		if err = kerr.ErrorForCode(answer.ErrorCode); err != nil {
			return c.loginRefused(seed, m.Name())
		}
		if done { // GSSAPI ends with a message of the client
			break
		}
		done, message, err = session.Challenge(answer.SASLAuthBytes)
	}
	if err != nil {
		return fmt.Errorf("%s: authentication with %s failed: %w", seed, m.Name(), client.Cause(err))
	}
	c.mechanism.Store(int32(login))
	return checkMapped(p, seed, m.Name())
}

// checkMapped sends a first request, because Kafka only then maps a Kerberos principal to a user.
func checkMapped(p *prober, seed, mechanism string) error {
	if mechanism == properties.ByKerberos && isHangUp(p.ask(kmsg.NewPtrApiVersionsRequest(), nil)) {
		return fmt.Errorf("%s closed the connection after the Kerberos authentication; %s", seed, properties.CheckKerberosRules)
	}
	return nil
}

func (c *Client) loginRefused(seed, mechanism string) error {
	if mechanism == properties.ByKerberos {
		return refusef("%s rejected the Kerberos ticket; see the node's log", seed)
	}
	if c.security.User == "" {
		return refusef("%s rejected the token: it has expired or was issued for another audience; see the node's log", seed)
	}
	other := ""
	if !c.security.Chosen {
		other = ", or the user has no credential for this mechanism; select another with -X sasl.mechanism=NAME"
	}
	return refusef("%s rejected the authentication of %s with %s: %w%s", seed, c.security.User, mechanism, ErrWrongPassword, other)
}

// prober asks one thing after the other on a connection.
type prober struct {
	net.Conn
	asked uint32
}

// errOther is the error of an answer that is not Kafka's.
var errOther = errors.New("not the Kafka protocol")

// ask sends a request and reads the answer, into to if it is not nil.
func (p *prober) ask(req kmsg.Request, to interface{ ReadFrom(b []byte) error }) error {
	const longest = 1 << 20
	p.asked++
	correlation := 0x43485230 + p.asked
	if _, err := p.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(correlation))); err != nil {
		return err
	}
	var head [8]byte // length and correlation id
	if _, err := io.ReadFull(p, head[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(head[:])
	if binary.BigEndian.Uint32(head[4:]) != correlation || size < 4 || size > longest {
		return errOther
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(p, body); err != nil || to == nil {
		return err
	}
	switch r := to.(type) { // the version is that of the request
	case *kmsg.SASLHandshakeResponse:
		r.Version = req.GetVersion()
	case *kmsg.SASLAuthenticateResponse:
		r.Version = req.GetVersion()
	}
	return to.ReadFrom(body)
}
