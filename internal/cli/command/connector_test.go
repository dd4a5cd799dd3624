package command

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/cobra"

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

func TestARegistryClientFollowsAReplacedCA(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file, first, second := filepath.Join(t.TempDir(), "ca.pem"), certstest.New(t, "first"), certstest.New(t, "second")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "[]") }))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{second.Node(1, "127.0.0.1").Pair(t)}}
	server.StartTLS()
	defer server.Close()
	must(os.WriteFile(file, first.PEM, 0o600))
	settings, cmd, address := &properties.Properties{}, &cobra.Command{}, RegistryAddress{}
	must(settings.Options("-X", []string{"ssl.truststore.location=" + file, "schema.registry.url=" + server.URL}))
	address.Add(cmd)
	registry, err := (&Client{Timeout: time.Minute}).RegistryWith(cmd, address, settings)
	must(err)
	defer registry.Close()

	must(os.WriteFile(file, nil, 0o600))
	if _, err := registry.Subjects(t.Context(), false); !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("with the initial trust store: %v", err)
	}
	must(os.WriteFile(file, second.PEM, 0o600))
	_, err = registry.Subjects(t.Context(), false)
	must(err)
}
