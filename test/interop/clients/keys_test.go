package clients

import (
	"bytes"
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// keys are what a client knows of certificates, for Go and as files.
type keys struct {
	config *tls.Config
	ca     string // the authority that it trusts
	own    string // its own certificate and key, "" if it has none
}

// newKeys makes a client trust an authority, and gives it a certificate for a user unless that is "".
func newKeys(t *testing.T, ca *certstest.Authority, user string) *keys {
	t.Helper()
	k := &keys{config: ca.Trust(), ca: keep(t, "ca.pem", ca.PEM)}
	if user != "" {
		own := ca.Client(user)
		k.config, k.own = ca.Trust(own), keep(t, "client.pem", own.Key, own.Cert)
	}
	return k
}

// serverKeys are the flags of nodes that have certificates of an authority and trust it.
func serverKeys(t *testing.T, ca *certstest.Authority) []string {
	t.Helper()
	own := ca.Server("node")
	return []string{"-o", "ssl.keystore.location=" + keep(t, "node.pem", own.Key, own.Cert), "-o", "ssl.truststore.location=" + keep(t, "ca.pem", ca.PEM)}
}

func keep(t *testing.T, name string, parts ...[]byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, bytes.Join(parts, nil), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// protocol is Kafka's name of the way in.
func (l login) protocol() string {
	switch {
	case l.mechanism != "" && l.keys != nil:
		return "SASL_SSL"
	case l.mechanism != "":
		return "SASL_PLAINTEXT"
	case l.keys != nil:
		return "SSL"
	}
	return "PLAINTEXT"
}
