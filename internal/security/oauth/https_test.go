package oauth

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// Keys come from an https URL only if the provider has a certificate for that host, of an authority that is trusted.
func TestKeysByHTTPS(t *testing.T) {
	p, ca := newProvider(t, "a"), certstest.New(t, "ca")
	keys := p.set("a")
	for _, tt := range []struct {
		what    string
		address string // that the certificate is for
		trusted bool
		refusal any
	}{
		{"a trusted provider", "127.0.0.1", true, nil},
		{"an unknown authority", "127.0.0.1", false, new(*tls.CertificateVerificationError)},
		{"another host's certificate", "127.0.0.2", true, new(x509.HostnameError)},
	} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(keys) }))
		own := ca.Issue(&x509.Certificate{IPAddresses: []net.IP{net.ParseIP(tt.address)}})
		server.TLS = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{own.Pair(t)}}
		server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
		server.StartTLS()
		t.Cleanup(server.Close)
		o := p.options()
		o.URL = server.URL
		transport := certs.ProviderTransport{}
		if tt.trusted { // in the place of the system's authorities
			transport.Options = map[string]string{"ssl.truststore.certificates": string(ca.PEM)}
		}
		o.Transport = transport
		c := New(o)
		fetched := c.fetch(t.Context())
		c.asked = time.Now().Add(24 * time.Hour) // Run is not running, so Check must never wait for a fetch
		token, err := c.Check(t.Context(), p.token("a", nil), nil)
		if tt.refusal == nil && (fetched != nil || err != nil || token.User != "alice") ||
			tt.refusal != nil && (!errors.As(fetched, tt.refusal) || !errors.Is(err, ErrUndecided)) {
			t.Errorf("%s: the fetch: %v; a token: %+v, %v", tt.what, fetched, token, err)
		}
	}
}
