package main

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/security/certs/authority"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// A mistake with the settings for security ends the start with one line, which has the place, the reason and the remedy, and with the exit status of a
// configuration error, so that no service manager starts the node again.
func TestMistakesEndTheStart(t *testing.T) {
	dir := t.TempDir()
	ca := certstest.New(t, "ca")
	node, other := ca.Server("node"), ca.Server("other")
	server := ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}})
	template, err := authority.Node(2, []string{"localhost"}, time.Now(), time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	second := ca.Issue(template)
	pair := node.Pair(t)
	p12, err := pkcs12.Modern.Encode(pair.PrivateKey, pair.Leaf, nil, "right")
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"node.pem": string(node.Key) + string(node.Cert), "mixed.pem": string(other.Key) + string(node.Cert), "server.pem": string(server.Key) + string(server.Cert),
		"node-2.pem": string(second.Key) + string(second.Cert), "ca.pem": string(ca.PEM), "node.p12": string(p12),
	} {
		writeFile(t, filepath.Join(dir, name), content)
	}
	if err := exec.Command("mkfifo", filepath.Join(dir, "pipe")).Run(); err != nil {
		t.Skip(err)
	}
	const tls, sasl = "listeners=SSL://127.0.0.1:0", "listeners=SASL_PLAINTEXT://127.0.0.1:0"
	for _, tt := range []struct{ options, want string }{
		{
			tls + " ssl.keystore.location=DIR/node.p12 ssl.keystore.password=wrong",
			"-o ssl.keystore.password: is incorrect for the file in ssl.keystore.location; use the password that the store was created with",
		},
		{
			tls + " ssl.keystore.location=DIR/mixed.pem",
			"-o ssl.keystore.location=DIR/mixed.pem: no certificate matches the private key; add the certificate that was issued for the key",
		},
		{
			"listener.security.protocol.map=RAFT:SSL kafka.port=0 raft.addr=127.0.0.1:0 ssl.keystore.location=DIR/server.pem ssl.truststore.location=DIR/ca.pem",
			"-o ssl.keystore.location=DIR/server.pem: the extended key usage of the certificate lacks clientAuth, so other nodes reject connections from this node; reissue it with serverAuth and clientAuth",
		},
		{
			"listener.security.protocol.map=RAFT:SSL kafka.port=0 raft.addr=127.0.0.1:0 ssl.keystore.location=DIR/node-2.pem ssl.truststore.location=DIR/ca.pem",
			"-o ssl.keystore.location=DIR/node-2.pem: the certificate is for node 2, but this is node 1, so the other nodes would reject it; use the file that 'chronik-server cert node --id 1' creates",
		},
		{tls + " ssl.keystore.location=DIR/pipe", "-o ssl.keystore.location=DIR/pipe: cannot be read: not a regular file; use a file that this process has permission to read"},
		{tls + " inter.broker.listener.name=INSIDE", "-o inter.broker.listener.name=INSIDE: no advertised listener is named INSIDE; add it to listeners, or use an existing listener: SSL"},
		{tls + " listener.name.inside.ssl.keystore.password=x", "-o listener.name.inside.ssl.keystore.password=***: unknown listener INSIDE; add it to listeners, or use an existing listener: SSL"},
		{"listeners=SSL://127.0.0.1:9093,PLAINTEXT://127.0.0.1:9093", "-o listeners: SSL and PLAINTEXT have the same port 9093; use a separate port for each"},
		{
			sasl,
			"sasl.enabled.mechanisms=GSSAPI: listener SASL_PLAINTEXT has no Kerberos keytab and principal; set keyTab and principal of Krb5LoginModule in gssapi.sasl.jaas.config, or use one or more of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER",
		},
		{
			tls + " principal.builder.class=com.example.Builder",
			"-o principal.builder.class=com.example.Builder: custom classes are not supported; remove the property or use org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
		},
	} {
		args := []string{"--data-dir", filepath.Join(dir, "data")}
		for option := range strings.FieldsSeq(strings.ReplaceAll(tt.options, "DIR", dir)) {
			args = append(args, "-o", option)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // a node that starts would run for ever
		defer cancel()
		cmd := exec.CommandContext(ctx, "chronik-server", args...)
		cmd.Env = os.Environ()
		out, err := cmd.CombinedOutput()
		var last string
		for line := range strings.Lines(string(out)) {
			if !strings.HasPrefix(line, "time=") { // what the log says before
				last += line
			}
		}
		var exit *exec.ExitError
		if want := "chronik-server: " + strings.ReplaceAll(tt.want, "DIR", dir) + "\n"; last != want || !errors.As(err, &exit) || exit.ExitCode() != 78 {
			t.Errorf("%s: %v\ngot  %swant %s", tt.options, err, last, want)
		}
	}
}

func TestValidateReadsTheCAFileOfEachStore(t *testing.T) {
	for _, property := range []string{"remote.storage.url", "zone.relay.url"} {
		dir := t.TempDir()
		out, err := exec.CommandContext(t.Context(), "chronik-server", "config", "validate", "--data-dir", dir, "-o", property+"=s3://bucket",
			"-o", "remote.storage.endpoint.url=https://127.0.0.1:9", "-o", "remote.storage.access.key.id=i", "-o", "remote.storage.secret.key=secret",
			"-o", "remote.storage.truststore.location="+filepath.Join(dir, "missing.pem")).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "missing.pem") {
			t.Errorf("%s: %v: %s", property, err, out)
		}
	}
}
