package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// With TLS, both ends of a connection present a certificate. It must be valid for both server and client
// authentication, so that a Kafka client's certificate from the same CA grants no access. It must also be valid
// for a host under which the cluster knows the node that the peer claims to be: a host from a registration,
// --peers or raft.new.nodes. The address that a node reports about itself proves nothing.
//
// Nodes that share a host or a wildcard can be told apart if their certificates name them (authority.Node).
// Once a node has called with such a certificate, no other kind is accepted for it (uri.go).

// tlsHandshake is the first byte of a TLS connection: the record type of a handshake.
const tlsHandshake = 22

// handshakeTimeout bounds the TLS handshake.
const handshakeTimeout = 5 * time.Second

// Security configures TLS for the connections between nodes.
type Security struct {
	// TLS returns the configuration for the next connection, in either direction. Certificates holds this
	// node's certificate, and ClientCAs the CAs that are trusted to issue those of other nodes.
	TLS func() *tls.Config
	// Optional admits nodes without TLS or with an invalid certificate, and logs them.
	Optional bool

	// ChecksHost reports whether a certificate must be valid for a host of its node. Nil means that it must.
	// Otherwise any node certificate authenticates any known node, unless it names a different one.
	ChecksHost func() bool
}

// verifyHost returns an error if host verification is enabled and the certificate is not valid for host.
func (s *Security) verifyHost(c *x509.Certificate, host string) error {
	if s.ChecksHost != nil && !s.ChecksHost() {
		return nil
	}
	return c.VerifyHostname(host)
}

// config builds the TLS configuration of one connection. verify is called with the peer's certificate, or nil
// if it presented none, and with the result of the chain verification.
func (s *Security) config(verify func(shown *x509.Certificate, chain error) error) *tls.Config {
	base := s.TLS()
	c := base.Clone()
	c.ClientAuth, c.ClientCAs = tls.RequireAnyClientCert, nil // make callers present any certificate, so that the error can explain it
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &base.Certificates[0], nil }
	c.InsecureSkipVerify = true // VerifyConnection verifies instead, in both directions
	c.SessionTicketsDisabled = true
	if s.Optional {
		c.ClientAuth = tls.RequestClientCert
	}
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return verify(nil, errors.New("no certificate was presented"))
		}
		return verify(checkChain(state.PeerCertificates, base.ClientCAs))
	}
	return c
}

// checkChain verifies that a certificate is from a trusted CA and has the key usages of a node. It returns the
// certificate even with an error. On success, the returned certificate may have its common name as a host.
func checkChain(shown []*x509.Certificate, roots *x509.CertPool) (leaf *x509.Certificate, err error) {
	var chains [][]*x509.Certificate
	o := x509.VerifyOptions{Roots: cmp.Or(roots, x509.NewCertPool()), Intermediates: x509.NewCertPool()} // a nil pool would trust the system's CAs
	for _, c := range shown[1:] {
		o.Intermediates.AddCert(c)
	}
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		o.KeyUsages = []x509.ExtKeyUsage{use}
		chains, err = shown[0].Verify(o)
		var invalid x509.CertificateInvalidError
		if errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage {
			return shown[0], fmt.Errorf("the certificate for %s is not a node certificate: its extended key usage lacks serverAuth or clientAuth", names(shown[0]))
		}
		if err != nil {
			return shown[0], fmt.Errorf("invalid certificate for %s: %w", names(shown[0]), err)
		}
	}
	return authority.WithCommonName(shown[0], chains...), nil
}

// names formats the names in a certificate for a message.
func names(c *x509.Certificate) string {
	list := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		list = append(list, ip.String())
	}
	for _, u := range c.URIs {
		list = append(list, u.String())
	}
	if len(list) == 0 {
		list = append(list, c.Subject.String())
	}
	const most = 5
	if len(list) > most {
		list = append(list[:most], "...")
	}
	return strings.Join(list, ", ")
}

// proves returns nil if a certificate with a verified chain authenticates node id. If left is true, it also
// accepts a node that has left the cluster.
func (b *Book) proves(s *Security, c *x509.Certificate, id int32, left bool) *RejectedError {
	hosts := b.hosts(id, left)
	if n, ok := authority.NodeID(c); ok && n != id {
		return b.notProven(id, names(c))
	}
	if len(hosts) == 0 {
		return &RejectedError{Peer: id, By: b.Self().NodeID, Reason: raftv1.Refusal_REASON_UNKNOWN_NODE, Got: strconv.Itoa(int(id)) + "@" + firstName(c)}
	}
	if rejected := b.checkURI(c, id); rejected != nil {
		return rejected
	}
	for _, host := range hosts {
		if s.verifyHost(c, host) == nil {
			return nil
		}
	}
	return b.notProven(id, names(c))
}

// notProven returns the rejection of a certificate that does not authenticate node id. shown describes the
// certificate, and is empty if there was none.
func (b *Book) notProven(id int32, shown string) *RejectedError {
	want := fmt.Sprintf("node %d", id)
	if hosts := b.hosts(id, true); len(hosts) > 0 {
		want += " (" + strings.Join(hosts, ", ") + ")"
	}
	return &RejectedError{Peer: id, By: b.Self().NodeID, Reason: raftv1.Refusal_REASON_NOT_PROVEN, Want: want, Got: shown}
}

// firstName returns a host that a certificate is for.
func firstName(c *x509.Certificate) string {
	switch {
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	}
	return "HOST"
}

// proof is what the caller has presented on a connection to a TLS port. It is the connection's AuthInfo.
type proof struct {
	credentials.CommonAuthInfo
	server      *Server
	certificate *x509.Certificate // verified; nil if Security.Optional admitted the caller without one

	mu      sync.Mutex
	node    int32  // the node that has called on this connection; NoNode before the first call
	version uint64 // Book.hostsVersion when node was last verified for all methods
}

// AuthType implements credentials.AuthInfo.
func (p *proof) AuthType() string { return "tls" }

// check returns an error unless the connection's certificate authenticates node id. The result is cached until
// the book's hosts change.
func (p *proof) check(id int32, method string) error {
	book := p.server.opts.Book
	p.mu.Lock()
	defer p.mu.Unlock()
	version := book.hostsVersion.Load()
	if p.node == id && p.version == version {
		return nil
	}
	// A node that has left the cluster may still call Handshake, from which it learns that.
	rejected := p.prove(book, id, isHandshake(method))
	switch {
	case rejected == nil:
		p.server.noteShared(p.certificate, id)
		if _, named := authority.NodeID(p.certificate); named && !p.server.opts.Security.Optional {
			book.RequireURI(id)
		}
	case p.server.opts.Security.Optional:
		p.server.tolerate(p, rejected)
	default:
		return rejected
	}
	p.node = id
	if !isHandshake(method) {
		p.version = version
	}
	return nil
}

func (p *proof) prove(b *Book, id int32, left bool) *RejectedError {
	switch {
	case p.certificate == nil:
		return b.notProven(id, "")
	case p.node != NoNode && p.node != id: // even nodes on the same host have separate connections
		return b.notProven(id, fmt.Sprintf("node %d, which already uses this connection", p.node))
	}
	return b.proves(p.server.opts.Security, p.certificate, id, left)
}

// tolerate logs that an unauthenticated caller is admitted.
func (s *Server) tolerate(p *proof, e *RejectedError) {
	s.rejections.Warn(s.opts.Logger, fmt.Sprint("tolerated ", e.Peer),
		"accepting unauthenticated peer only because raft.ssl.optional is set", "peer", e.Peer, "error", e.text())
}

// noteShared logs once if a node's certificate is also valid for another node.
func (s *Server) noteShared(c *x509.Certificate, id int32) {
	if _, ok := authority.NodeID(c); ok {
		return
	}
	for _, other := range s.opts.Book.Known() {
		if other == id || s.opts.Book.proves(s.opts.Security, c, other, false) != nil {
			continue
		}
		if _, again := s.shared.LoadOrStore(id, true); !again {
			s.opts.Logger.Warn("peer certificate is also valid for another node, which allows impersonation", "peer", id, "other", other, "certificate", names(c),
				"advice", "issue a certificate that names the node, with 'chronik-server cert node'")
		}
		return
	}
}

// secure performs the server side of the TLS handshake, if the port has TLS. first holds the connection's first
// byte, which was already read. secure replaces it with the first decrypted byte.
func (s *Server) secure(raw net.Conn, first []byte) (net.Conn, *proof, error) {
	o := s.opts.Security
	if o == nil {
		if first[0] == tlsHandshake {
			s.opts.Logger.Debug("received TLS handshake on the plaintext Raft port", "from", raw.RemoteAddr())
		}
		return raw, nil, nil
	}
	who := &proof{server: s, node: NoNode}
	if first[0] != tlsHandshake {
		if o.Optional {
			return raw, who, nil
		}
		respondInTLS(raw)
		return nil, nil, s.reject(raw, errors.New("the caller does not use TLS"))
	}
	records := &recordConn{Conn: &unreadConn{Conn: raw, unread: slices.Clone(first)}}
	conn := tls.Server(records, o.config(func(shown *x509.Certificate, chain error) error {
		if chain == nil {
			who.certificate = shown
		} else if !o.Optional {
			return chain
		}
		return nil
	}))
	err := conn.Handshake()
	if err != nil {
		return nil, nil, s.reject(raw, err)
	}
	if _, err = conn.Read(first); err != nil {
		return nil, nil, err // the caller does not trust this node, or was only probing the port
	}
	return conn, who, nil
}

// tlsAlert is the record type of a TLS alert, with which a handshake is rejected.
const tlsAlert = 21

// respondInTLS sends a TLS alert, from which a plaintext caller learns that this port requires TLS.
func respondInTLS(raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := raw.Write([]byte{tlsAlert, 3, 1, 0, 2, 2, 40}); err == nil { // a fatal handshake_failure
		_, _ = io.CopyN(io.Discard, raw, maxStreamHead) // unread data would reset the connection and discard the alert
	}
}

// isAlert reports whether the other end has aborted a TLS handshake.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// reject counts and logs a connection that was rejected before the caller identified itself. It returns err.
func (s *Server) reject(raw net.Conn, err error) error {
	s.opts.Metrics.rejected.WithLabelValues("TLS").Inc()
	from, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
	suppressed, ok := s.rejections.Allow("tls " + from)
	switch {
	case !ok:
	case isAlert(err):
		s.opts.Logger.Warn("peer rejected this node's certificate", "from", from, "error", err, logging.Suppressed(suppressed),
			"advice", "give this node an unexpired certificate from the cluster's CA for the host name that the other nodes use; their logs have details")
	default:
		s.opts.Logger.Warn("rejected caller on the Raft port: a node certificate from the cluster's CA is required", "from", from, "error", err, logging.Suppressed(suppressed))
	}
	return err
}

// open connects to an address. With TLS, verify must accept the peer's certificate. ended, if not nil, is
// called when the peer closes or resets the connection.
func (p *Peers) open(ctx context.Context, address string, ended func(net.Addr), verify func(*x509.Certificate) error) (net.Conn, error) {
	o := p.opts.Security
	if o == nil {
		return p.openPlain(ctx, address, ended)
	}
	c, err := p.connectTo(ctx, address, ended)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(&recordConn{Conn: c}, o.config(func(shown *x509.Certificate, err error) error {
		if err == nil {
			err = verify(shown)
		}
		if o.Optional && err != nil {
			p.tolerate(address, err)
			return nil
		}
		return err
	}))
	limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err = conn.HandshakeContext(limited); err == nil {
		return newPeerConn(conn, nil), nil
	}
	_ = c.Close()
	var plain tls.RecordHeaderError
	switch isPlain := errors.As(err, &plain); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case o.Optional:
		p.tolerate(address, err)
		return p.openPlain(ctx, address, ended)
	case isPlain:
		return nil, fmt.Errorf("the Raft port %s does not use TLS; add RAFT:SSL to that node's listener.security.protocol.map, and set "+
			"raft.ssl.optional=true on all nodes during the migration", address)
	}
	return nil, fmt.Errorf("the Raft port %s: %w", address, err)
}

// openPlain connects to an address without TLS.
func (p *Peers) openPlain(ctx context.Context, address string, ended func(net.Addr)) (net.Conn, error) {
	c, err := p.connectTo(ctx, address, ended)
	if err != nil {
		return nil, err
	}
	c.plaintext = true
	return c, nil
}

func (p *Peers) connectTo(ctx context.Context, address string, ended func(net.Addr)) (*peerConn, error) {
	c, err := p.opts.Network.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if ended == nil {
		return newPeerConn(c, nil), nil
	}
	return newPeerConn(c, func() { ended(c.RemoteAddr()) }), nil
}

func (p *Peers) tolerate(address string, err error) {
	p.rejections.Warn(p.opts.Logger, "tolerated "+address,
		"using unauthenticated Raft port of a peer only because raft.ssl.optional is set", "address", address, "error", err)
}
