package clients

import (
	"bytes"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRenewal: the certificate of a running node is replaced, once by another file and twice by another target of a link, as Kubernetes does it. Each is
// served within 15 s; meanwhile a client produces, and others connect, without an error.
func TestRenewal(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t, "ca")
	dir := t.TempDir()
	generation := func(name string) string {
		own, path := ca.Server("node"), filepath.Join(dir, name)
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(path, "tls.pem"), bytes.Join([][]byte{own.Key, own.Cert}, nil), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	data := filepath.Join(dir, "data")
	link := func(to string) {
		if err := os.Symlink(to, data+".new"); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(data+".new", data); err != nil {
			t.Fatal(err)
		}
	}
	link(generation("1"))
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Listeners: []string{"SSL"}, Args: []string{"-o", "ssl.keystore.location=" + filepath.Join(data, "tls.pem")}})
	ctx := patient(t)
	var broken disconnects
	producer, err := kgo.NewClient(kgo.SeedBrokers(cl.BootstrapOf("SSL")...), kgo.DialTLSConfig(ca.Trust()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"), kgo.RecordRetries(0),
		kgo.WithHooks(&broken), kgo.ConnIdleTimeout(15*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	served := func() string {
		if err := producer.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		conn, err := tls.Dial("tcp", cl.BootstrapOf("SSL")[0], ca.Trust())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	before := served()
	for i, replace := range []func(){
		func() {
			if err := os.Rename(filepath.Join(generation("2"), "tls.pem"), filepath.Join(dir, "1", "tls.pem")); err != nil {
				t.Fatal(err)
			}
		},
		func() { link(generation("3")) },
		func() { link(generation("4")) },
	} {
		replace()
		began := time.Now()
		now := served()
		for ; now == before; now = served() {
			if time.Since(began) > proctest.Patience {
				t.Fatalf("renewal %d is not served within %v", i+1, proctest.Patience)
			}
			time.Sleep(50 * time.Millisecond)
		}
		before = now
	}
	if n := broken.Load(); n > 0 {
		t.Errorf("%d connections of the producer have ended", n)
	}
}

// disconnects counts the connections of a client that have ended.
type disconnects struct{ atomic.Int32 }

func (d *disconnects) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { d.Add(1) }
