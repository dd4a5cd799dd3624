package rpc

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// Both the caller and the node that is called apply the same rules to the host in a certificate.
func TestHostNameVerification(t *testing.T) {
	issue := func(commonName string, hosts ...string) func(*certstest.Authority) certstest.Issued {
		return func(ca *certstest.Authority) certstest.Issued {
			return ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: commonName}, DNSNames: hosts})
		}
	}
	for _, tt := range []struct {
		what               string
		ofB                func(*certstest.Authority) certstest.Issued
		disabled, accepted bool
	}{
		{what: "the host as the common name", ofB: issue("b"), accepted: true},
		{what: "another common name", ofB: issue("c")},
		{what: "the common name beside a DNS name", ofB: issue("b", "c")},
		{what: "another host", ofB: issue("nodes", "c"), disabled: true, accepted: true},
		{what: "another node id", ofB: func(ca *certstest.Authority) certstest.Issued { return ca.Node(3, "b") }, disabled: true},
		{what: "a client", ofB: func(ca *certstest.Authority) certstest.Issued { return ca.Client("b") }, disabled: true},
		{what: "another CA", ofB: func(*certstest.Authority) certstest.Issued { return certstest.New(t, "other").Node(2, "b") }, disabled: true},
	} {
		secured(t, func(t *testing.T, _ *certstest.Authority, a, b *end) {
			raftv1.RegisterRaftServer(a.server, new(voter))
			raftv1.RegisterRaftServer(b.server, new(voter))
			if called, calling := vote(t, a, 2), vote(t, b, 1); (called == nil) != tt.accepted || (calling == nil) != tt.accepted {
				t.Errorf("%s: when called: %v; when calling: %v", tt.what, called, calling)
			}
		}, func(ca *certstest.Authority) (a, b *Security) {
			a = security(t, ca, ca.Node(1, "a"))
			a.ChecksHost = func() bool { return !tt.disabled }
			return a, security(t, ca, tt.ofB(ca))
		})
	}
}
