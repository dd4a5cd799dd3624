package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/rpc"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// That a node has presented its URI outlives a restart of all nodes, until they have run with optional TLS.
func TestRequiredURIsOutliveARestart(t *testing.T) {
	bubble(t, []int32{1, 2, 3}, func(t *testing.T, w *world) {
		ca := certstest.New(t, "ca")
		restart := func(ofNode3 certstest.Issued, optional bool) {
			w.stopAll()
			for _, n := range w.nodes {
				trust := ca.Trust(ca.Node(n.id, n.name))
				if n.id == 3 {
					trust = ca.Trust(ofNode3)
				}
				config := &tls.Config{Certificates: trust.Certificates, ClientCAs: trust.RootCAs, MinVersion: tls.VersionTLS13}
				n.adjust = func(o *Options) {
					o.Security = &rpc.Security{TLS: func() *tls.Config { return config }, Optional: optional}
				}
			}
			w.startAll()
		}
		restart(ca.Node(3, "n3"), false)
		w.awaitReady(3 * time.Second)

		withoutURI := ca.Issue(&x509.Certificate{DNSNames: []string{"n3"}})
		restart(withoutURI, false)
		time.Sleep(3 * time.Second)
		if !w.nodes[1].c.Ready() || w.nodes[3].c.Ready() {
			t.Errorf("node 1 is ready: %v, node 3 without its URI: %v", w.nodes[1].c.Ready(), w.nodes[3].c.Ready())
		}

		for _, optional := range []bool{true, false} {
			restart(withoutURI, optional)
			w.awaitReady(3 * time.Second)
		}
	})
}
