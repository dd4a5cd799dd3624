package node

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

func TestHostNameVerificationOnTheRaftPort(t *testing.T) {
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	own := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}})
	for algorithm, checks := range map[string]bool{"https": true, `""`: false} {
		cfg := settings(t, "raft.addr", "127.0.0.1:0", "listener.security.protocol.map", "RAFT:SSL", "ssl.endpoint.identification.algorithm", algorithm,
			"ssl.keystore.location", write(t, filepath.Join(dir, "node.pem"), own.Key, own.Cert), "ssl.truststore.location", write(t, filepath.Join(dir, "ca.pem"), ca.PEM))
		log := logOf(t, cfg, func(n *Node) {
			if n.net.raft.ChecksHost() != checks {
				t.Errorf("%s: verification is not %t", algorithm, checks)
			}
		})
		if strings.Contains(log, "host name verification is disabled") == checks || strings.Contains(log, "x509:") {
			t.Errorf("%s: %s", algorithm, log)
		}
	}
}

func TestTrustStoreOfIdentityProviderIsReadAtStartup(t *testing.T) {
	cfg := settings(t, "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url", "https://127.0.0.1:0/keys", "sasl.oauthbearer.expected.issuer", "me", "sasl.oauthbearer.expected.audience", "chronik",
		"oauthbearer.sasl.jaas.config", jaas.OAuthBearer+` required ssl.truststore.location="/none/ca.pem";`)
	var e *config.Error
	if err := runUntilReady(t, cfg, func(*Node) {}); !errors.As(err, &e) || e.Name != "oauthbearer.sasl.jaas.config" || !strings.Contains(e.Why, "ssl.truststore.location") {
		t.Errorf("got %v", err)
	}
}
