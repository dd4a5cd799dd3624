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
	"slices"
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
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "[%q]", r.Proto)
	}))
	server.TLS = second.Trust(second.Node(1, "127.0.0.1"))
	server.TLS.ClientAuth, server.TLS.ClientCAs = tls.RequireAndVerifyClientCert, server.TLS.RootCAs
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	must(os.WriteFile(file, first.PEM, 0o600))
	keyStore := filepath.Join(t.TempDir(), "client.pem")
	install := func(c certstest.Issued) { must(os.WriteFile(keyStore, slices.Concat(c.Key, c.Cert), 0o600)) }
	install(first.Client("console"))
	settings, cmd, address := &properties.Properties{}, &cobra.Command{}, RegistryAddress{}
	must(settings.Options("-X", []string{"ssl.truststore.location=" + file, "ssl.keystore.location=" + keyStore, "schema.registry.url=" + server.URL}))
	address.Add(cmd)
	registry, err := (&Client{Timeout: time.Minute}).RegistryWith(cmd, address, settings)
	must(err)
	defer registry.Close()

	must(os.WriteFile(file, nil, 0o600))
	if _, err := registry.Subjects(t.Context(), false); !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("with the initial trust store: %v", err)
	}
	must(os.WriteFile(file, second.PEM, 0o600))
	install(second.Client("console"))
	protocols, err := registry.Subjects(t.Context(), false)
	must(err)
	if protocols[0] != "HTTP/1.1" {
		t.Errorf("the connection uses %v, so it stays in use after a request has timed out", protocols)
	}
}
