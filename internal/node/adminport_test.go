package node

import (
	"crypto/tls"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// With an authorizer and an address that others reach, /livez and /readyz answer everybody, metrics users who may describe the cluster, and profiles super users. They show a
// password or a certificate.
func TestAdminPortAsksWho(t *testing.T) {
	ca, dir := certstest.New(t, "authority"), t.TempDir()
	node, trusted := ca.Server("node"), filepath.Join(dir, "ca.pem")
	for name, content := range map[string][]byte{filepath.Join(dir, "node.pem"): append(node.Key, node.Cert...), trusted: ca.PEM} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg := settings(t, "admin.addr", "0.0.0.0:0", "log.level", "debug", "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN",
		"connection.failed.authentication.delay.ms", "10", "listener.security.protocol.map", "ADMIN:SSL", "listener.name.admin.ssl.keystore.location", filepath.Join(dir, "node.pem"),
		"listener.name.admin.ssl.truststore.location", trusted, "listener.name.admin.ssl.client.auth", "required", "listener.name.admin.ssl.principal.mapping.rules", "RULE:^CN=([^,]*).*$/$1/",
		"authorizer.class.name", config.StandardAuthorizer, "super.users", "User:root",
		"plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_root="way in" user_ada="b" user_prometheus="c";`)
	log := logOf(t, cfg, func(n *Node) {
		_, port, _ := net.SplitHostPort(n.net.admin.Addr())
		get := func(path, user, password string, own ...certstest.Issued) (int, string) {
			t.Helper()
			transport := &http.Transport{TLSClientConfig: ca.Trust(own...), DisableKeepAlives: true}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://localhost:"+port+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if user != "" {
				req.SetBasicAuth(user, password)
			}
			resp, err := (&http.Client{Transport: transport, Timeout: 10 * time.Second}).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			return resp.StatusCode, string(body)
		}
		describe := kadm.NewACLs().Clusters().Allow("User:prometheus").AllowHosts("127.0.0.1", "::1").Operations(kadm.OpDescribe)
		if _, err := kadm.NewClient(n.client(t, 0, byPlain("root", "way in"))).CreateACLs(t.Context(), describe); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			path, user, password string
			code                 int
		}{
			{"/readyz", "", "", 200},
			{"/livez", "", "", 200},
			{"/healthz", "", "", 401},
			{"/metrics", "root", "guess", 401},
			{"/metrics", "nobody", "way in", 401},
			{"/metrics", "ada", "b", 403},
			{"/metrics", "root", "way in", 200},
			{"/metrics", "prometheus", "c", 200},
			{"/debug/pprof/cmdline", "prometheus", "c", 403},
			{"/debug/pprof/cmdline", "root", "way in", 200},
		} {
			if code, body := get(c.path, c.user, c.password); code != c.code {
				t.Errorf("%s as %q: %d, want %d: %.200s", c.path, c.user, code, c.code, body)
			}
		}
		if code, _ := get("/metrics", "", "", ca.Client("root")); code != 200 {
			t.Errorf("with the certificate of a super user: %d", code)
		}
		if code, _ := get("/metrics", "", "", ca.Client("ada")); code != 403 {
			t.Errorf("with the certificate of another user: %d", code)
		}
		_, metrics := get("/metrics", "root", "way in")
		for _, line := range []string{
			`chronik_logins_total{listener="ADMIN",mechanism="BASIC",result="refused"} 2`, `chronik_tls_certificate_expiry_timestamp_seconds{listener="ADMIN"}`,
			`chronik_authorization_refused_total{operation="DESCRIBE",resource="CLUSTER"} 2`,
		} {
			if !strings.Contains(metrics, line) {
				t.Errorf("the metrics lack %s", line)
			}
		}
		if c, err := tls.Dial("tcp", "localhost:"+port, &tls.Config{RootCAs: ca.Trust().RootCAs, MaxVersion: tls.VersionTLS11, MinVersion: tls.VersionTLS10}); err == nil {
			c.Close()
			t.Error("TLS 1.1 is served")
		}
	})
	for _, secret := range []string{"way in", "guess", base64.StdEncoding.EncodeToString([]byte("root:way in"))} {
		if strings.Contains(log, secret) {
			t.Errorf("the log has %q:\n%s", secret, log)
		}
	}
}

// A port that is open beyond loopback is one warning, and one on loopback none.
func TestOpenPortsAreWarnedOf(t *testing.T) {
	for host, want := range map[string]int{"127.0.0.1": 0, "0.0.0.0": 1} {
		log := logOf(t, settings(t, "admin.addr", host+":0", "raft.addr", host+":0"), nil)
		for _, warning := range []string{"profiles without authorization", "plaintext Raft port"} {
			if got := strings.Count(log, warning); got != want {
				t.Errorf("on %s the log has %q %d times:\n%s", host, warning, got, log)
			}
		}
	}
}

// Connections to an admin port with TLS that are opened and closed, as by probes, leave no line in the log, and those of strangers few.
func TestStrangersDoNotFillTheLog(t *testing.T) {
	keys := certstest.New(t, "authority").Server("node")
	cfg := settings(t, "listener.security.protocol.map", "ADMIN:SSL",
		"listener.name.admin.ssl.keystore.location", write(t, filepath.Join(t.TempDir(), "node.pem"), keys.Key, keys.Cert))
	for _, say := range []string{"", "no TLS at all"} {
		most := 0
		log := logOf(t, cfg, func(n *Node) {
			began := time.Now()
			for range 200 {
				c, err := net.Dial("tcp", n.net.admin.Addr())
				if err != nil {
					t.Error(err)
					return
				}
				_, _ = io.WriteString(c, say)
				_ = c.(*net.TCPConn).CloseWrite()
				_, _ = io.Copy(io.Discard, c) // until the node closes it, which it does after it has logged
				c.Close()
			}
			if say != "" {
				most = messageBurst * int(1+time.Since(began)/messageEvery)
			}
		})
		if lines := strings.Count(log, "TLS handshake error"); lines > most || lines == 0 && most > 0 {
			t.Errorf("200 connections that say %q leave %d lines: %s", say, lines, log)
		}
	}
}
