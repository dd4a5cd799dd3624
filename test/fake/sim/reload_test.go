package sim

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const (
	keyStore, keyStoreProperty     = "/keys/node.pem", "listener.name.ssl.ssl.keystore.location"
	trustStore, trustStoreProperty = "/keys/ca.pem", "listener.name.ssl.ssl.truststore.location"
)

// reloading is a node with the listeners PLAINTEXT, for its operator, SSL and OTHER.
type reloading struct {
	t     *testing.T
	c     *testcluster.Cluster
	ca    *certstest.Authority
	admin *kadm.Client
	days  time.Duration // how long the last certificate is valid; each ends a day later
}

// withReloading runs a test in fake time.
func withReloading(t *testing.T, more map[string]string, test func(*testing.T, *reloading)) {
	testcluster.Run(t, func(t *testing.T) {
		properties := map[string]string{
			"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "PLAINTEXT://:9092,SSL://:9093,OTHER://:9094", "listener.security.protocol.map": "OTHER:SSL",
			"ssl.keystore.location": keyStore, "ssl.truststore.location": trustStore, "listener.name.other.ssl.keystore.location": "/keys/other.pem",
		}
		maps.Copy(properties, more)
		r := &reloading{t: t, c: testcluster.New(t, testcluster.Options{Nodes: 1, Properties: properties}), ca: certstest.New(t, "ca")}
		defer r.c.Close()
		r.c.Nodes[0].WriteFile(trustStore, r.ca.PEM)
		r.replace("/keys/other.pem", "node")
		r.replace(keyStore, "node", "old.example")
		r.c.Start()
		awaitAll(t, r.c, "the start")
		r.admin = kadm.NewClient(r.c.Client(clientHost))
		defer r.admin.Close()
		test(t, r)
	})
}

// replace writes a new key store, and returns when its certificate ends.
func (r *reloading) replace(file, name string, hosts ...string) time.Time {
	r.days += 24 * time.Hour
	ends := time.Now().Add(r.days).Truncate(time.Second)
	next := r.ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: append(hosts, "localhost"), NotAfter: ends})
	r.c.Nodes[0].WriteFile(file, bytes.Join([][]byte{next.Key, next.Cert}, nil))
	return ends
}

// set does what kafka-configs --alter does. The error has the node's words.
func (r *reloading) set(property, value string) error {
	answers, err := r.admin.AlterBrokerConfigs(r.t.Context(), []kadm.AlterConfig{{Name: property, Value: &value}}, 1)
	if err != nil {
		r.t.Fatal(err)
	}
	time.Sleep(10 * time.Millisecond)
	if answers[0].Err != nil {
		return errors.Join(answers[0].Err, errors.New(answers[0].ErrMessage))
	}
	return nil
}

// serves checks that new connections to SSL get the certificate that ends then, and that the metric says so.
func (r *reloading) serves(ends time.Time) {
	r.t.Helper()
	n := r.c.Nodes[0]
	conn, err := r.c.Net.Host(clientHost).DialContext(r.t.Context(), "tcp", n.Name+":9093")
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	secure := tls.Client(conn, r.ca.Trust())
	if err := secure.HandshakeContext(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	if got := secure.ConnectionState().PeerCertificates[0].NotAfter; !got.Equal(ends) {
		r.t.Errorf("the certificate ends at %v, want %v", got, ends)
	}
	families, err := n.Series().Gather()
	var metric int64
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "chronik_tls_certificate_expiry_timestamp_seconds" && m.GetLabel()[0].GetValue() == "SSL" {
				metric = int64(m.GetGauge().GetValue())
			}
		}
	}
	if metric != ends.Unix() {
		r.t.Errorf("by the metric the certificate ends at %d (%v), want %d", metric, err, ends.Unix())
	}
}

// A location that is set is read at once, also if it is the same again. The node looks by itself only every 10 s, so once at most during all three.
func TestReloadAtOnce(t *testing.T) {
	withReloading(t, nil, func(t *testing.T, r *reloading) {
		began := time.Now()
		for range 3 {
			ends := r.replace(keyStore, "node", "old.example")
			if err := r.set(keyStoreProperty, keyStore); err != nil {
				t.Fatal(err)
			}
			r.serves(ends)
		}
		if took := time.Since(began); took >= 10*time.Second {
			t.Errorf("it took %v, in which the node looks by itself", took)
		}
	})
}

// Another subject and an alternative name less each need their own property.
func TestReloadWithOtherNames(t *testing.T) {
	const subject, alternatives = "ssl.allow.dn.changes", "ssl.allow.san.changes"
	for _, allowed := range []string{subject, alternatives} {
		t.Run(fmt.Sprint(allowed), func(t *testing.T) {
			withReloading(t, map[string]string{allowed: "true"}, func(t *testing.T, r *reloading) {
				changes := map[string]func() time.Time{
					subject:      func() time.Time { return r.replace(keyStore, "another", "old.example") },
					alternatives: func() time.Time { return r.replace(keyStore, "node") },
				}
				ends := r.replace(keyStore, "node", "old.example")
				if err := r.set(keyStoreProperty, keyStore); err != nil {
					t.Fatal(err)
				}
				for needed, change := range changes {
					if needed != allowed {
						change()
						time.Sleep(15 * time.Second)
						r.serves(ends)
					}
				}
				ends = changes[allowed]()
				if err := r.set(keyStoreProperty, keyStore); err != nil {
					t.Errorf("with %s: %v", allowed, err)
				}
				r.serves(ends)
			})
		})
	}
}
