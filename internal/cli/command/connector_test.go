package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

func TestAConnectorFollowsAReplacedCA(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file, first, second := filepath.Join(t.TempDir(), "ca.pem"), certstest.New(t, "first"), certstest.New(t, "second")
	must(os.WriteFile(file, first.PEM, 0o600))
	connector := &Connector{flags: &Client{}, settings: &properties.Properties{}}
	must(connector.settings.Options("-X", []string{"ssl.truststore.location=" + file}))
	identity, err := connector.Security()
	must(err)
	client := connector.client(identity)

	must(os.WriteFile(file, nil, 0o600))
	if !client.tlsFor("node:9092").RootCAs.Equal(first.Trust().RootCAs) {
		t.Error("an empty file has replaced the trust store")
	}
	must(os.WriteFile(file, second.PEM, 0o600))
	if !client.tlsFor("node:9092").RootCAs.Equal(second.Trust().RootCAs) {
		t.Error("a new connection does not use the new trust store")
	}
}
