package node

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// registerAt registers a schema and returns the status and the body of the response.
func registerAt(t *testing.T, url string, trust *tls.Config, authorization, schema string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/subjects/a/versions", strings.NewReader(`{"schema":"`+schema+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", authorization)
	resp, err := (&http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body)
}

func TestRegistryAuthentication(t *testing.T) {
	keyFile, issue := identityProvider(t)
	ca, dir := certstest.New(t, "ca"), t.TempDir()
	own := ca.Server("node")
	for name, content := range map[string][]byte{"node.pem": append(own.Key, own.Cert...), "ca.pem": ca.PEM} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg := settings(t, "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		"initial.users", "SCRAM-SHA-256=[name=alice,password=secret]", "connection.failed.authentication.delay.ms", "0",
		"authorizer.class.name", config.StandardAuthorizer, "super.users", "User:alice",
		"registry.listeners", "http://127.0.0.1:0,https://127.0.0.1:0",
		"ssl.keystore.location", filepath.Join(dir, "node.pem"), "ssl.truststore.location", filepath.Join(dir, "ca.pem"),
		"listener.name.registry.ssl.client.auth", "requested", "ssl.principal.mapping.rules", "RULE:^.*CN=([a-z]+).*$/$1/",
		"listener.name.registry.plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="word";`,
		"sasl.oauthbearer.jwks.endpoint.url", "file://"+keyFile, "sasl.oauthbearer.expected.issuer", "me",
		"sasl.oauthbearer.expected.audience", "chronik", "sasl.oauthbearer.sub.claim.name", "client")
	if unused := cfg.WithoutEffect(); len(unused) > 0 {
		t.Errorf("reported to have no effect: %v", unused)
	}
	basic := func(pair string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)) }
	if err := runUntilReady(t, cfg, func(n *Node) {
		plain, secure := "http://"+n.RegistryAddrs()[0], "https://"+n.RegistryAddrs()[1]
		for name, tt := range map[string]struct {
			url           string
			trust         *tls.Config
			authorization string
			want          int
		}{
			"nothing on loopback":    {plain, nil, "", 401},
			"SCRAM user":             {plain, nil, basic("alice:secret"), 200},
			"wrong password":         {plain, nil, basic("alice:word"), 401},
			"user without ACLs":      {plain, nil, basic("bob:word"), 403},
			"token":                  {plain, nil, "Bearer " + issue("chronik"), 200},
			"token for others":       {plain, nil, "Bearer " + issue("others"), 401},
			"certificate":            {secure, ca.Trust(ca.Client("alice")), "", 200},
			"certificate of another": {secure, ca.Trust(ca.Client("carol")), "", 403},
			"no certificate":         {secure, ca.Trust(), "", 401},
			"password over TLS":      {secure, ca.Trust(), basic("alice:secret"), 200},
		} {
			if got, body := registerAt(t, tt.url, tt.trust, tt.authorization, `\"int\"`); got != tt.want {
				t.Errorf("%s: status %d, want %d: %s", name, got, tt.want, body)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// A schema may be larger than message.max.bytes.
func TestALargeSchemaSurvivesARestart(t *testing.T) {
	cfg := settings(t, "registry.listeners", "http://127.0.0.1:0", "message.max.bytes", "100000")
	size := 1_000_000
	if testing.Short() { // the race detector makes parsing 20 times slower
		size = 150_000
	}
	for _, want := range []string{`"version":1,"id":1`, `"version":2,"id":2`} {
		schema := `{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"doc\":\"` + want[len(want)-1:] + strings.Repeat("x", size) + `\"}`
		if err := runUntilReady(t, cfg, func(n *Node) {
			if status, body := registerAt(t, "http://"+n.RegistryAddrs()[0], nil, "", schema); !strings.Contains(body, want) {
				t.Errorf("status %d: %.200s, want %s", status, body, want)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
}
