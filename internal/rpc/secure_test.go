package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// security is that of a node with a certificate of ca.
func security(t *testing.T, ca *certstest.Authority, own certstest.Issued) *Security {
	trust := ca.Trust(own)
	return &Security{TLS: func() *tls.Config {
		return &tls.Config{Certificates: trust.Certificates, ClientCAs: trust.RootCAs, MinVersion: tls.VersionTLS12}
	}}
}

// secured runs f in a bubble with two nodes that know each other and have TLS, if their Security is not nil.
func secured(t *testing.T, f func(t *testing.T, ca *certstest.Authority, a, b *end), with func(ca *certstest.Authority) (a, b *Security)) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.New(t, "ca")
		n := vnet.New(vnet.Latency(time.Millisecond))
		defer n.Close()
		ofA, ofB := with(ca)
		a, b := newSecureEnd(t, n, "a", identity(1), ofA), newSecureEnd(t, n, "b", identity(2), ofB)
		defer b.stop()
		defer a.stop()
		a.book.SetPeers(map[int32]string{2: "b:5001"})
		b.book.SetPeers(map[int32]string{1: "a:5001"})
		f(t, ca, a, b)
	})
}

func both(t *testing.T) func(ca *certstest.Authority) (a, b *Security) {
	return func(ca *certstest.Authority) (a, b *Security) {
		return security(t, ca, ca.Node(1, "a")), security(t, ca, ca.Node(2, "b"))
	}
}

func vote(t *testing.T, from *end, to int32) error {
	_, err := raftv1.NewRaftClient(from.peers.Conn(to, [16]byte{})).RequestVote(t.Context(), &raftv1.RequestVoteRequest{Term: 3})
	return err
}

func TestCallsAndStreamsWithTLS(t *testing.T) {
	secured(t, func(t *testing.T, _ *certstest.Authority, a, b *end) {
		v, callers := new(voter), make(chan Caller, 1)
		raftv1.RegisterRaftServer(b.server, v)
		b.server.HandleStreams(echo(callers))
		if err := vote(t, a, 2); err != nil || v.asked != 1 {
			t.Fatalf("a call: %v", err)
		}
		c, err := a.peers.Stream(t.Context(), 2, dir(2))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if caller := <-callers; caller.NodeID != 1 {
			t.Errorf("the stream is that of %+v", caller)
		}
		time.Sleep(time.Minute)
		say(t, c, strings.Repeat("many records", 10_000))
	}, both(t))
}

// stranger is somebody who reaches the Raft port of b, and says that he is a node.
type stranger struct {
	trust *tls.Config // nil: he speaks plaintext
	id    int32
}

// dial connects to b as a stranger.
func (s stranger) dial(ctx context.Context, from *vnet.Host) (net.Conn, error) {
	c, err := from.DialContext(ctx, "tcp", "b:5001")
	if err != nil || s.trust == nil {
		return c, err
	}
	config := s.trust.Clone()
	config.ServerName = "b"
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if len(config.Certificates) == 0 {
			return new(tls.Certificate), nil
		}
		return &config.Certificates[0], nil // also if the other end does not ask for one of that authority
	}
	secure := tls.Client(c, config)
	return secure, secure.HandshakeContext(ctx)
}

// stream asks for a stream as a stranger, and reports whether he gets it.
func (s stranger) stream(t *testing.T, from *vnet.Host) bool {
	c, err := s.dial(t.Context(), from)
	if err != nil {
		t.Fatal(err) // with TLS 1.3 a client's part of the handshake is over before its certificate is looked at
	}
	defer c.Close()
	if err := writeStreamHead(c, identity(s.id).metadata(2, dir(2))); err != nil {
		return false
	}
	_, answer, err := readStreamHead(c)
	return err == nil && first(answer, keyRejection) == ""
}

// call makes a call as a stranger, and returns its error.
func (s stranger) call(t *testing.T, from *vnet.Host, do func(context.Context, *grpc.ClientConn) error) error {
	cc, err := grpc.NewClient("passthrough:///b", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return s.dial(ctx, from)
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	return do(metadata.NewOutgoingContext(ctx, identity(s.id).metadata(2, dir(2))), cc)
}

// TestOnlyNodesAreHeard: nobody but a node with its own certificate is heard, whatever he says of himself.
func TestOnlyNodesAreHeard(t *testing.T) {
	secured(t, func(t *testing.T, ca *certstest.Authority, a, b *end) {
		v := new(voter)
		raftv1.RegisterRaftServer(b.server, v)
		clusterv1.RegisterClusterServer(b.server, clusterv1.UnimplementedClusterServer{})
		served := make(chan Caller, 16) // room for all, so that a failure is no deadlock
		b.server.HandleStreams(echo(served))
		other := certstest.New(t, "other")
		past := time.Now().Add(-time.Minute)
		expired := ca.Issue(&x509.Certificate{DNSNames: []string{"a"}, NotAfter: past})
		unnamed := ca.Issue(&x509.Certificate{DNSNames: []string{"a"}})
		for _, tt := range []struct {
			name string
			who  stranger
			log  string
		}{
			{"without TLS", stranger{nil, 1}, "the caller does not use TLS"},
			{"without a certificate", stranger{ca.Trust(), 1}, "client didn't provide a certificate"},
			{"with another authority's", stranger{func() *tls.Config {
				c := ca.Trust()
				c.Certificates = other.Trust(other.Node(1, "a")).Certificates
				return c
			}(), 1}, "unknown authority"},
			{"with an expired one", stranger{ca.Trust(expired), 1}, "expired"},
			{"with a client's", stranger{ca.Trust(ca.Client("ada")), 1}, "lacks serverAuth or clientAuth"},
			{"with another host's", stranger{ca.Trust(ca.Node(1, "elsewhere")), 1}, "the certificate of node 1 (a) is for elsewhere"},
			{"with another node's", stranger{ca.Trust(ca.Node(3, "a")), 1}, "urn:chronik:node:3"},
			{"as a node that nobody knows", stranger{ca.Trust(ca.Node(4, "d")), 4}, "raft.new.nodes=4@d"},
		} {
			b.server.rejections.Every = time.Nanosecond // each is logged
			for what, do := range map[string]func(context.Context, *grpc.ClientConn) error{
				"a vote": func(ctx context.Context, cc *grpc.ClientConn) error {
					_, err := raftv1.NewRaftClient(cc).RequestVote(ctx, &raftv1.RequestVoteRequest{Term: 9})
					return err
				},
				"a command of a super user": func(ctx context.Context, cc *grpc.ClientConn) error {
					_, err := clusterv1.NewClusterClient(cc).Submit(ctx, &clusterv1.Command{Client: &clusterv1.Client{User: "admin"}})
					if strings.Contains(err.Error(), "not implemented") {
						t.Errorf("%s: the command is looked at", tt.name)
					}
					return err
				},
				"a handshake": func(ctx context.Context, cc *grpc.ClientConn) error {
					_, err := clusterv1.NewClusterClient(cc).Handshake(ctx, &clusterv1.Hello{NodeId: tt.who.id})
					if strings.Contains(err.Error(), "not implemented") {
						t.Errorf("%s: the handshake is served", tt.name)
					}
					return err
				},
			} {
				if err := tt.who.call(t, a.host, do); err == nil {
					t.Errorf("%s: %s is served", tt.name, what)
				}
			}
			if b.log.count(tt.log) == 0 {
				t.Errorf("%s: the log has no %q:\n%s", tt.name, tt.log, b.log.b.String())
			}
			if tt.who.stream(t, a.host) {
				t.Errorf("%s: a stream is opened", tt.name)
			}
		}
		if v.asked > 0 {
			t.Errorf("%d messages of Raft were looked at", v.asked)
		}
		// A certificate that fits two nodes is held to the one that has called first.
		b.book.SetPeers(map[int32]string{1: "a:5001", 3: "a:5002"})
		if err := (stranger{ca.Trust(unnamed), 1}).call(t, a.host, func(ctx context.Context, cc *grpc.ClientConn) error {
			if _, err := raftv1.NewRaftClient(cc).RequestVote(ctx, &raftv1.RequestVoteRequest{Term: 9}); err != nil {
				t.Error(err)
			}
			_, err := raftv1.NewRaftClient(cc).RequestVote(metadata.NewOutgoingContext(ctx, identity(3).metadata(2, dir(2))), &raftv1.RequestVoteRequest{Term: 9})
			return err
		}); err == nil || b.log.count("also valid for another node") != 1 {
			t.Errorf("a connection of node 1 is used by node 3: %v", err)
		}
		if err := vote(t, a, 2); err != nil {
			t.Errorf("the node itself, after all of them: %v", err)
		}
		if len(served) > 0 {
			t.Error("a stranger has got a stream")
		}
		if !(stranger{ca.Trust(ca.Node(1, "a")), 1}).stream(t, a.host) {
			t.Error("the node itself gets no stream when it asks as they did")
		}
	}, both(t))
}

// A node finds out who is at the other end before it says anything.
func TestServersAreChecked(t *testing.T) {
	secured(t, func(t *testing.T, ca *certstest.Authority, a, b *end) {
		raftv1.RegisterRaftServer(b.server, new(voter))
		b.server.HandleStreams(echo(make(chan Caller, 1)))
		var refused *RejectedError
		if _, err := a.peers.Stream(t.Context(), 2, [16]byte{}); !errors.As(err, &refused) || refused.Reason != raftv1.Refusal_REASON_NOT_PROVEN {
			t.Errorf("a stream to something else: %v", err)
		}
		if _, err := a.peers.Survey(t.Context(), "b:5001", new(clusterv1.Hello)); err == nil || !strings.Contains(err.Error(), "valid for") {
			t.Errorf("a handshake with something else: %v", err)
		}
		if err := vote(t, a, 2); err == nil {
			t.Error("a vote of something else counts")
		}
		synctest.Wait()
		if b.log.count("peer rejected this node's certificate") == 0 {
			t.Errorf("the node itself does not say so: %s", b.log.b.String())
		}
	}, func(ca *certstest.Authority) (a, b *Security) {
		return security(t, ca, ca.Node(1, "a")), security(t, ca, ca.Node(2, "elsewhere"))
	})
}

// TestChangeToTLS: with Optional a node works with nodes that have no TLS, in both directions.
func TestChangeToTLS(t *testing.T) {
	secured(t, func(t *testing.T, _ *certstest.Authority, a, b *end) {
		raftv1.RegisterRaftServer(a.server, new(voter))
		raftv1.RegisterRaftServer(b.server, new(voter))
		callers := make(chan Caller, 1)
		b.server.HandleStreams(echo(callers))
		a.server.HandleStreams(echo(callers))
		if err := errors.Join(vote(t, a, 2), vote(t, b, 1)); err != nil {
			t.Fatal(err)
		}
		for from, to := range map[*end]int32{a: 2, b: 1} {
			c, err := from.peers.Stream(t.Context(), to, [16]byte{})
			if err != nil {
				t.Fatal(err)
			}
			<-callers
			say(t, c, "x")
			_ = c.Close()
		}
		if a.log.count("accepting unauthenticated peer") == 0 || a.log.count("using unauthenticated Raft port") == 0 {
			t.Errorf("the log does not name the node without TLS:\n%s", a.log.b.String())
		}
	}, func(ca *certstest.Authority) (a, b *Security) {
		a = security(t, ca, ca.Node(1, "a"))
		a.Optional = true
		return a, nil
	})
}

// Something that connects and says nothing, or begins a handshake and does not end it, is given up.
func TestEndlessHandshakes(t *testing.T) {
	secured(t, func(t *testing.T, _ *certstest.Authority, a, b *end) {
		for _, begin := range []string{"", "\x16", "\x16\x03\x01\x02\x00\x01"} {
			c, err := a.host.DialContext(t.Context(), "tcp", "b:5001")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.WriteString(c, begin)
			began := time.Now()
			if _, err := io.ReadAll(c); err != nil {
				t.Log(err)
			}
			if took := time.Since(began); took > 10*time.Second {
				t.Errorf("%q is waited for %v", begin, took)
			}
			_ = c.Close()
		}
	}, both(t))
}

// A node without TLS is told what it lacks.
func TestPlaintextToAPortWithTLS(t *testing.T) {
	secured(t, func(t *testing.T, _ *certstest.Authority, a, _ *end) {
		if err := vote(t, a, 2); err == nil || !strings.Contains(err.Error(), errNeedsTLS.Error()) {
			t.Errorf("a call: %v", err)
		}
		if _, err := a.peers.Stream(t.Context(), 2, [16]byte{}); !errors.Is(err, errNeedsTLS) {
			t.Errorf("a stream: %v", err)
		}
	}, func(ca *certstest.Authority) (a, b *Security) { return nil, security(t, ca, ca.Node(2, "b")) })
}
