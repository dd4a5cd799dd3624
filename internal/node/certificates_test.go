package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

func write(t *testing.T, path string, parts ...[]byte) string {
	t.Helper()
	if err := os.WriteFile(path, bytes.Join(parts, nil), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Clients produce and consume over TLS, with a certificate where one is required. Another location of the key store that is set at run time is used
// at once, and one that cannot be used is refused; so is a secret.
func TestTLS(t *testing.T) {
	ca, stranger := certstest.New(t, "ca"), certstest.New(t, "stranger")
	dir := t.TempDir()
	first, second := ca.Server("node-1"), ca.Server("node-1")
	cfg := settings(
		t, "kafka.port", "", "listeners", "SSL://127.0.0.1:0,CLOSED://127.0.0.1:0", "listener.security.protocol.map", "CLOSED:SSL",
		"ssl.keystore.location", write(t, filepath.Join(dir, "node.pem"), first.Key, first.Cert), "ssl.truststore.location", write(t, filepath.Join(dir, "ca.pem"), ca.PEM),
		"listener.name.closed.ssl.client.auth", "required", "inter.broker.listener.name", "SSL",
	)
	if err := runUntilReady(t, cfg, func(n *Node) {
		for i, trust := range []*tls.Config{ca.Trust(), ca.Trust(ca.Client("ada"))} {
			cl, err := kgo.NewClient(
				kgo.SeedBrokers(n.net.ports[i].bound.Addr().String()), kgo.DialTLSConfig(trust), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"),
			)
			if err != nil {
				t.Fatal(err)
			}
			want := strings.Repeat(n.net.ports[i].Name, 100_000)
			if err := cl.ProduceSync(t.Context(), kgo.StringRecord(want)).FirstErr(); err != nil {
				t.Fatal(err)
			}
			for got := 0; got <= i; {
				fetched := cl.PollFetches(t.Context())
				if err := fetched.Err(); err != nil {
					t.Fatal(err)
				}
				for _, r := range fetched.Records() {
					if got == i && string(r.Value) != want {
						t.Errorf("%s: a record of %d bytes, want %d", n.net.ports[i].Name, len(r.Value), len(want))
					}
					got++
				}
			}
			cl.Close()
		}
		handshake := func(port int, c *tls.Config) (serial string, err error) {
			conn, err := tls.Dial("tcp", n.net.ports[port].bound.Addr().String(), c)
			if err != nil {
				return "", err
			}
			defer conn.Close()
			if port == 1 { // a client of TLS 1.3 learns of a refusal with the first answer
				if _, err := conn.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
					return "", err
				}
			}
			return conn.ConnectionState().PeerCertificates[0].SerialNumber.String(), nil
		}
		for name, c := range map[string]*tls.Config{"no certificate": ca.Trust(), "that of a stranger": ca.Trust(stranger.Client("ada"))} {
			if _, err := handshake(1, c); err == nil {
				t.Errorf("%s opens the listener that requires one", name)
			}
		}

		// The node reaches the listeners of others with its own certificate.
		for _, at := range n.Image().Broker(1).Listeners {
			conn, err := n.dialBroker(t.Context(), &at)
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := conn.(*tls.Conn); !ok {
				t.Errorf("the connection to %s is plaintext", at.Name)
			}
			conn.Close()
		}

		const location = "listener.name.ssl.ssl.keystore.location"
		before, err := handshake(0, ca.Trust())
		if err != nil {
			t.Fatal(err)
		}
		alter(t, n, "1", location, write(t, filepath.Join(dir, "next.pem"), second.Key, second.Cert))
		await(t, "the other certificate", func() bool {
			serial, err := handshake(0, ca.Trust())
			return err == nil && serial != before
		})
		// The same location again: the file is read at once.
		after, _ := handshake(0, ca.Trust())
		write(t, filepath.Join(dir, "next.pem"), first.Key, first.Cert)
		alter(t, n, "1", location, filepath.Join(dir, "next.pem"))
		await(t, "the new content", func() bool {
			serial, err := handshake(0, ca.Trust())
			return err == nil && serial != after
		})
		large := write(t, filepath.Join(dir, "large"))
		if err := os.Truncate(large, certs.MaxStore+1); err != nil {
			t.Fatal(err)
		}
		for value, want := range map[string]string{
			large:                          "larger than 2 MiB",
			os.DevNull:                     "not a regular file",
			filepath.Join(dir, "none.pem"): "listener SSL cannot use the new configuration: ssl.keystore.location: cannot be read: no such file or directory",
			write(t, filepath.Join(dir, "other.pem"), stranger.Server("other").Key): "contains no private key",
		} {
			err := liveConfigs{n.live, n}.CheckBroker(config.Dynamic{Broker: map[string]string{location: value}})
			if err == nil || !strings.Contains(err.Error(), want) && !strings.Contains(err.Error(), "no certificate matches") {
				t.Errorf("%s: %v, want %s", value, err, want)
			}
		}
		const interval = "group.consumer.assignment.interval.ms"
		alter(t, n, "", interval, "99000", "log.roll.ms", "50")
		await(t, "the setting beside one that does not fit", func() bool { return n.live.Topic(nil).SegmentMillis == 50 })
		if err := (liveConfigs{n.live, n}).CheckBroker(config.Dynamic{ClusterDefault: map[string]string{interval: "99000", "log.roll.ms": "60"}}); err != nil {
			t.Errorf("a change beside one that does not fit: %v", err)
		}
		if got, err := testutil.GatherAndCount(n.env.Registry, "chronik_tls_certificate_expiry_timestamp_seconds", "chronik_tls_renewal_failed", "chronik_tls_trusted_expiry_timestamp_seconds"); got != 5 || err != nil {
			t.Errorf("%d series about certificates (%v), want 2 for each listener, and one for that which knows its clients by theirs", got, err)
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// Public authorities issue certificates for servers alone. One is enough for a listener whose clients must show theirs.
func TestCertificateForServersAlone(t *testing.T) {
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	keys := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"localhost"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	if err := runUntilReady(t, settings(
		t, "kafka.port", "", "listeners", "SSL://127.0.0.1:0", "ssl.client.auth", "required",
		"ssl.keystore.location", write(t, filepath.Join(dir, "node.pem"), keys.Key, keys.Cert), "ssl.truststore.location", write(t, filepath.Join(dir, "ca.pem"), ca.PEM),
	), nil); err != nil {
		t.Error(err)
	}
}

// A client is the user that its certificate names, and not ANONYMOUS if that name is empty.
func TestNamesOfCertificates(t *testing.T) {
	ca := certstest.New(t, "ca")
	for _, tt := range []struct {
		subject     pkix.Name
		rules, want string
	}{
		{pkix.Name{CommonName: "ada"}, "DEFAULT", "CN=ada"},
		{pkix.Name{}, "DEFAULT", ""},
		{pkix.Name{CommonName: "ada"}, "RULE:^CN=(.*?)ada$/$1/", ""},
	} {
		rules, err := certs.ParseRules(tt.rules)
		if err != nil {
			t.Fatal(err)
		}
		pair := ca.Issue(&x509.Certificate{Subject: tt.subject}).Pair(t)
		got, err := userOf(rules, &tls.ConnectionState{PeerCertificates: []*x509.Certificate{pair.Leaf}})
		if got != tt.want || (err == nil) != (tt.want != "") {
			t.Errorf("%s by %s is %q (%v), want %q", tt.subject, tt.rules, got, err, tt.want)
		}
	}
}

// ACLs count for the name that the rules make of a client's certificate.
func TestRightsOfCertificates(t *testing.T) {
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	keys := ca.Server("node")
	cfg := settings(
		t, "kafka.port", "", "listeners", "SSL://127.0.0.1:0", "ssl.client.auth", "required", "ssl.principal.mapping.rules", "RULE:^CN=([^,]+),O=Chronik$/$1/L,DEFAULT",
		"ssl.keystore.location", write(t, filepath.Join(dir, "node.pem"), keys.Key, keys.Cert), "ssl.truststore.location", write(t, filepath.Join(dir, "ca.pem"), ca.PEM),
		"authorizer.class.name", config.StandardAuthorizer, "super.users", "User:root",
	)
	if err := runUntilReady(t, cfg, func(n *Node) {
		ask := func(own certstest.Issued, req kmsg.Request) kmsg.Response {
			cl, err := kgo.NewClient(kgo.SeedBrokers(n.net.ports[0].bound.Addr().String()), kgo.DialTLSConfig(ca.Trust(own)))
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			resp, err := cl.SeedBrokers()[0].Request(t.Context(), req)
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		allow := kmsg.NewPtrCreateACLsRequest()
		allow.Creations = []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:ada", Host: "*", Operation: kmsg.ACLOperationCreate, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}
		if err := kerr.ErrorForCode(ask(ca.Client("root"), allow).(*kmsg.CreateACLsResponse).Results[0].ErrorCode); err != nil {
			t.Fatalf("the super user: %v", err)
		}
		create := kmsg.NewPtrCreateTopicsRequest()
		create.ValidateOnly, create.Topics = true, []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}
		for _, tt := range []struct {
			subject string
			own     certstest.Issued
			want    error
		}{
			{"CN=Ada,O=Chronik", ca.Client("Ada"), nil},
			{"CN=bob,O=Chronik", ca.Client("bob"), kerr.TopicAuthorizationFailed},
			{"CN=ada", ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "ada"}}), kerr.TopicAuthorizationFailed},
		} {
			if err := kerr.ErrorForCode(ask(tt.own, create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); !errors.Is(err, tt.want) {
				t.Errorf("%s: %v, want %v", tt.subject, err, tt.want)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// A mistake is one line with the place, the reason and the remedy, and an error of the configuration.
func TestMistakesWithCertificates(t *testing.T) {
	ca := certstest.New(t, "ca")
	node, dir := ca.Server("node"), t.TempDir()
	keys := write(t, filepath.Join(dir, "node.pem"), node.Key, node.Cert)
	for _, tt := range []struct {
		pairs []string
		want  string
	}{
		{nil, "ssl.keystore.location: is missing: a TLS listener requires a private key and certificate (listener SSL); set it to a PEM, PKCS12 or JKS file"},
		{[]string{"ssl.keystore.location", dir + "/none"}, "-o ssl.keystore.location=" + dir + "/none: cannot be read: no such file or directory; use a file that this process has permission to read"},
		{
			[]string{"ssl.keystore.location", keys, "listener.name.ssl.ssl.client.auth", "required"},
			"ssl.truststore.location: is missing: ssl.client.auth=required requires the CA that issues client and node certificates (listener SSL); set it to a PEM, PKCS12 or JKS file",
		},
		{[]string{"ssl.keystore.location", keys, "ssl.principal.mapping.rules", "RULE:(?!x)/y/"}, `-o ssl.principal.mapping.rules=RULE:(?!x)/y/: unsupported pattern "(?!x)": error parsing regexp: invalid or unsupported Perl syntax: ` + "`(?!`"},
	} {
		err := Run(context.Background(), settings(t, append([]string{"kafka.port", "", "listeners", "SSL://127.0.0.1:0"}, tt.pairs...)...), Env{})
		var mistake *config.Error
		if err == nil || err.Error() != tt.want || !errors.As(err, &mistake) {
			t.Errorf("%v\ngot  %v\nwant %s", tt.pairs, err, tt.want)
		}
	}
}

// On SASL_SSL only the listener's own setting asks for certificates, as in Kafka.
func TestCertificatesBesideLogins(t *testing.T) {
	cfg := settings(
		t, "kafka.port", "", "listeners", "A://:1,B://:2,C://:3", "listener.security.protocol.map", "A:SASL_SSL,B:SASL_SSL,C:SSL", "sasl.enabled.mechanisms", "PLAIN",
		"ssl.client.auth", "required", "listener.name.b.ssl.client.auth", "requested",
	)
	want := map[string]string{"A": "none", "B": "requested", "C": "required"}
	for _, l := range cfg.Listeners() {
		if got := tlsSettings(cfg, &l).ClientAuth; got != want[l.Name] {
			t.Errorf("%s: %s, want %s", l.Name, got, want[l.Name])
		}
	}
}

// A certificate that clients will refuse is in the log from the start on.
func TestCertificateForAnotherHost(t *testing.T) {
	ca := certstest.New(t, "ca")
	for host, warned := range map[string]bool{"localhost": false, "other.example.com": true} {
		keys := ca.Node(1, host)
		cfg := settings(t, "kafka.port", "", "listeners", "SSL://localhost:0", "ssl.keystore.location", write(t, filepath.Join(t.TempDir(), "node.pem"), keys.Key, keys.Cert))
		if log := logOf(t, cfg, nil); strings.Contains(log, "listener certificate does not match the advertised host") != warned {
			t.Errorf("a certificate for %s, want a warning %v: %s", host, warned, log)
		}
	}
}

// logOf runs a node until it is ready, calls then, stops it, and returns what it has logged.
func logOf(t *testing.T, cfg *config.Config, then func(*Node)) string {
	t.Helper()
	var log bytes.Buffer
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if err := Run(ctx, cfg, Env{Registry: prometheus.NewRegistry(), Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})), Ready: func(n *Node) {
		if then != nil {
			then(n)
		}
		stop()
	}}); err != nil {
		t.Fatal(err)
	}
	return log.String()
}
