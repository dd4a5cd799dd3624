package rpc

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// A client on the host of node 1 has a certificate without an extended key usage.
func TestANodeThatHasPresentedItsURIMustKeepIt(t *testing.T) {
	secured(t, func(t *testing.T, ca *certstest.Authority, a, b *end) {
		raftv1.RegisterRaftServer(a.server, new(voter))
		raftv1.RegisterRaftServer(b.server, new(voter))
		b.server.HandleStreams(echo(make(chan Caller, 2)))
		own := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "billing"}, DNSNames: []string{"a"}})
		client := &end{t: t, peers: NewPeers(PeersOptions{Network: a.host, Book: a.book, Logger: a.logger(), Security: security(t, ca, own)})}
		defer client.peers.Close()
		if err := vote(t, client, 2); err != nil {
			t.Fatalf("before node 1 has called, the certificate could be its own: %v", err)
		}
		if err := vote(t, a, 2); err != nil {
			t.Fatal(err)
		}
		_, streamErr := client.peers.Stream(t.Context(), 2, dir(2))
		for what, err := range map[string]error{"on its open connection": vote(t, client, 2), "for a stream": streamErr} {
			if refused, ok := asRejected(2, err); !ok || refused.Reason != raftv1.Refusal_REASON_URI_MISSING || refused.Want != "urn:chronik:node:1" {
				t.Errorf("%s the client gets %v", what, err)
			}
		}

		a.stopServer() // the client takes the port of node 1
		a.secure = security(t, ca, own)
		a.listen()
		raftv1.RegisterRaftServer(a.server, new(voter))
		if vote(t, b, 1) == nil {
			t.Error("the client has voted as node 1")
		}
	}, both(t))
}
