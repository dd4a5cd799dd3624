package cli

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/security/jaas"
)

// As in Java, the common name is the host of a certificate without DNS names, and never matches an IP address.
func TestCommonNameAsHost(t *testing.T) {
	ca := certstest.New(t, "ca")
	s := &secured{t: t, dir: t.TempDir()}
	store := func(name string, hosts ...string) string {
		issued := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}, DNSNames: hosts})
		return s.write(name, issued.Key, issued.Cert)
	}
	s.start("listeners", "SSL://127.0.0.1:0,NAMED://127.0.0.1:0", "listener.security.protocol.map", "NAMED:SSL",
		"ssl.keystore.location", store("bare.pem"), "listener.name.named.ssl.keystore.location", store("named.pem", "elsewhere"))
	trust := "-Xtls.ca=" + s.write("ca.pem", []byte(strings.ReplaceAll(string(ca.PEM), "\n", "\r")))
	for addr, accepted := range map[string]bool{
		s.at["SSL"]: true, s.at["NAMED"]: false, strings.Replace(s.at["SSL"], "localhost", "127.0.0.1", 1): false,
	} {
		code, _, errs := s.run("", nil, "group", "list", "-b", addr, trust)
		if (code == 0) != accepted || !accepted && !strings.Contains(errs, "certificate") {
			t.Errorf("%s: exit code %d: %s", addr, code, errs)
		}
	}
}

// The options of the login module name the CA of the identity provider, for a node's keys and for a command's token.
func TestIdentityProviderWithPrivateCA(t *testing.T) {
	ca := certstest.New(t, "ca")
	keys, token := signedToken(t)
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/keys" {
			w.Write(keys)
		} else {
			fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer"}`, token)
		}
	}))
	own := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "localhost"}})
	provider.TLS = &tls.Config{Certificates: []tls.Certificate{own.Pair(t)}}
	provider.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	provider.StartTLS()
	t.Cleanup(provider.Close)
	url := strings.Replace(provider.URL, "127.0.0.1", "localhost", 1)

	s := &secured{t: t, dir: t.TempDir()}
	module := func(trustStore string) string {
		return fmt.Sprintf(`%s required clientId="a" clientSecret="b" ssl.truststore.type="PEM" ssl.truststore.location=%q;`, jaas.OAuthBearer, trustStore)
	}
	trust := s.write("ca.pem", ca.PEM)
	s.start("listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url", url+"/keys",
		"sasl.oauthbearer.expected.issuer", "me", "sasl.oauthbearer.expected.audience", "chronik",
		"listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config", module(trust))
	for _, tt := range []struct{ url, trustStore, want string }{
		{url, trust, ""},
		{provider.URL, trust, "IP SANs"},
		{url, s.write("other.pem", certstest.New(t, "other").PEM), "unknown authority"},
		{url, trust + ".none", "option ssl.truststore.location"},
	} {
		code, _, errs := s.run("", nil, "topic", "list", "-b", s.at["SASL_PLAINTEXT"], "-Xsecurity.protocol=SASL_PLAINTEXT",
			"-Xsasl.oauthbearer.token.endpoint.url="+tt.url+"/token", "-Xsasl.jaas.config="+module(tt.trustStore))
		if (code == 0) != (tt.want == "") || !strings.Contains(errs, tt.want) {
			t.Errorf("%s with %s: exit code %d: %s", tt.url, tt.trustStore, code, errs)
		}
	}
}
