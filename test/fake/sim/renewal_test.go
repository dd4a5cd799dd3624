package sim

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// TestRenewalsUnderLoad: a certificate is replaced a hundred times, with -short ten, while one client produces on its connections and others come and go. No handshake fails,
// no connection breaks, and each new certificate is served within 15 s. A broken file changes a metric, and nothing for clients.
func TestRenewalsUnderLoad(t *testing.T) {
	renewals := 100
	if testing.Short() {
		renewals = 10
	}
	testcluster.Run(t, func(t *testing.T) {
		ca := certstest.New(t, "ca")
		const file = "/keys/node.pem"
		c := testcluster.New(t, testcluster.Options{Nodes: 1, Properties: map[string]string{
			"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "SSL://:9092", "ssl.keystore.location": file,
		}})
		defer c.Close()
		n := c.Nodes[0]
		replace := func() {
			next := ca.Server(n.Name)
			n.WriteFile(file, bytes.Join([][]byte{next.Key, next.Cert}, nil))
		}
		replace()
		c.Start()
		awaitAll(t, c, "the start")
		ctx, cancel := withTimeout(time.Hour)
		defer cancel()
		var dials atomic.Int32
		var failed atomic.Value
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := c.Net.Host(clientHost).DialContext(ctx, "tcp", address)
			if err != nil {
				return nil, err
			}
			secure := tls.Client(conn, ca.Trust())
			if err := secure.HandshakeContext(ctx); err != nil {
				failed.Store(err)
				return nil, err
			}
			dials.Add(1)
			return secure, nil
		}
		producer := c.Client(clientHost, kgo.Dialer(dial), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"), kgo.RecordRetries(0))
		defer producer.Close()
		produce := func() {
			t.Helper()
			if err := producer.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		produce()
		open := dials.Load()
		served := func() string {
			conn, err := dial(ctx, "tcp", n.Addr())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			open++
			return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
		}
		before := served()
		for i := range renewals {
			replace()
			for waited := time.Duration(0); ; waited += time.Second {
				produce()
				if now := served(); now != before {
					before = now
					break
				}
				if waited > 15*time.Second {
					t.Fatalf("renewal %d is not served after %v", i, waited)
				}
				time.Sleep(time.Second)
			}
		}
		n.WriteFile(file, ca.Server(n.Name).Key[:100])
		time.Sleep(15 * time.Second)
		if produce(); served() != before || renewalFailed(t, n) != 1 {
			t.Errorf("half a file changes the certificate, or not the metric, which is %v", renewalFailed(t, n))
		}
		replace()
		time.Sleep(15 * time.Second)
		if produce(); served() == before || renewalFailed(t, n) != 0 {
			t.Errorf("the whole file after it is not served, or the metric stays, which is %v", renewalFailed(t, n))
		}
		if more := dials.Load() - open; failed.Load() != nil || more > 10 { // franz-go itself closes those for metadata when they are idle
			t.Errorf("the producer has opened %d connections after its first ones; a handshake ended with %v", more, failed.Load())
		}
	})
}

// renewalFailed returns that metric of a node with one listener.
func renewalFailed(t *testing.T, n *testcluster.Node) float64 {
	t.Helper()
	families, err := n.Series().Gather()
	for _, f := range families {
		if f.GetName() == "chronik_tls_renewal_failed" {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatal("there is no metric about renewals", err)
	return 0
}
