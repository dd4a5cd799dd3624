package cli

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/prometheus/client_golang/prometheus"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// secured is a node with listeners of all kinds.
type secured struct {
	t   *testing.T
	dir string            // of the files with keys
	at  map[string]string // addresses by listener

	metrics *prometheus.Registry
	logger  *slog.Logger // optional
}

// write makes a file and returns its path.
func (s *secured) write(name string, parts ...[]byte) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, bytes.Join(parts, nil), 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// start runs a node with these properties until the test ends.
func (s *secured) start(pairs ...string) {
	s.t.Helper()
	src := config.Sources{Mode: config.Standalone}
	pairs = append(pairs, "node.id", "1", "admin.addr", "127.0.0.1:0", "data.dir", filepath.Join(s.dir, "data"), "connection.failed.authentication.delay.ms", "0")
	for i := 0; i < len(pairs); i += 2 {
		src.Flags = append(src.Flags, config.Setting{Name: pairs[i], Value: pairs[i+1], Flag: "-o"})
	}
	cfg, err := config.Load(src)
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ready, ended := make(chan *node.Node, 1), make(chan error, 1)
	s.metrics = prometheus.NewRegistry()
	go func() {
		ended <- node.Run(ctx, cfg, node.Env{FS: unmeteredDisk{}, Registry: s.metrics, Logger: s.logger, Ready: func(n *node.Node) { ready <- n }})
	}()
	s.t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			s.t.Error(err)
		}
	})
	select {
	case n := <-ready:
		s.at = map[string]string{}
		for _, l := range n.Image().Broker(1).Listeners {
			s.at[l.Name] = net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
		}
	case err := <-ended:
		ended <- err
		s.t.Fatal(errors.Join(errors.New("the node does not start"), err))
	}
}

// run runs a command line with an input and an environment.
func (s *secured) run(input string, environ []string, args ...string) (code int, out, errs string) {
	var stdout, stderr bytes.Buffer
	p := &Program{Env: command.Env{Version: "v1.2.3-test", In: strings.NewReader(input), Out: &stdout, Err: &stderr, Environ: environ}}
	code = p.Main(context.Background(), args)
	return code, stdout.String(), stderr.String()
}

// signedToken returns the keys of an identity provider, and a token that it has signed.
func signedToken(t *testing.T) (keys []byte, token string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().Unix()
	signed, err := signer.Sign(fmt.Appendf(nil, `{"iss":"me","aud":"chronik","sub":"alice","iat":%d,"exp":%d}`, now, now+3600))
	if err == nil {
		token, err = signed.CompactSerialize()
	}
	if err == nil {
		keys, err = json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return keys, token
}

// Commands connect by TLS and log in, with what people have in files, options and the environment. Each mistake is one line that says what to do.
func TestConnectionsAndLogins(t *testing.T) {
	ca, stranger := certstest.New(t, "ca"), certstest.New(t, "stranger")
	s := &secured{t: t, dir: t.TempDir()}
	own := ca.Server("node-1")
	trust := s.write("ca.pem", ca.PEM)
	elsewhere, numbered := ca.Issue(&x509.Certificate{DNSNames: []string{"elsewhere"}}), ca.Issue(&x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	keys, token := signedToken(t)
	s.start("listener.name.elsewhere.ssl.keystore.location", s.write("elsewhere.pem", elsewhere.Key, elsewhere.Cert),
		"listener.name.numbered.ssl.keystore.location", s.write("numbered.pem", numbered.Key, numbered.Cert),
		"listeners", "ELSEWHERE://127.0.0.1:0,NUMBERED://127.0.0.1:0,OPEN://127.0.0.1:0,SSL://127.0.0.1:0,CLOSED://127.0.0.1:0,SASL_SSL://127.0.0.1:0,SCRAM://127.0.0.1:0,TOKENS://127.0.0.1:0,PASSWORDS://127.0.0.1:0",
		"listener.security.protocol.map", "ELSEWHERE:SSL,NUMBERED:SSL,OPEN:PLAINTEXT,CLOSED:SSL,SCRAM:SASL_PLAINTEXT,TOKENS:SASL_SSL,PASSWORDS:SASL_SSL", "inter.broker.listener.name", "OPEN",
		"ssl.keystore.location", s.write("node.pem", own.Key, own.Cert), "ssl.truststore.location", trust, "listener.name.closed.ssl.client.auth", "required",
		"sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN", "listener.name.scram.sasl.enabled.mechanisms", "SCRAM-SHA-256",
		"initial.users", "SCRAM-SHA-256=[name=alice,password=secret]", "listener.name.passwords.sasl.enabled.mechanisms", "PLAIN",
		"listener.name.tokens.sasl.enabled.mechanisms", "OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url", "file://"+s.write("keys.json", keys),
		"sasl.oauthbearer.expected.issuer", "me", "sasl.oauthbearer.expected.audience", "chronik")

	ada, eve := ca.Client("ada"), stranger.Client("eve")
	cert, key := s.write("ada.crt", ada.Cert), s.write("ada.key", ada.Key)
	both, foreign := s.write("ada.pem", ada.Key, ada.Cert), s.write("eve.pem", eve.Key, eve.Cert)
	other, tokens := s.write("other.pem", stranger.PEM), s.write("token", []byte("a.b.c\r\n"))
	jaas := s.write("client.properties", []byte("\ufeff# of the client\r\nsecurity.protocol = SASL_SSL\r\nsasl.mechanism=PLAIN\r\nacks=all\r\nssl.truststore.type=PEM\r\nssl.truststore.location="+trust+
		"\r\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\r\n  username=\"alice\" \\\r\n  password=\"secret\";\r\n"))
	pair := ada.Pair(t)
	sealed, err := pkcs12.Modern.Encode(pair.PrivateKey, pair.Leaf, nil, "changeit")
	if err != nil {
		t.Fatal(err)
	}
	p12 := s.write("ada.p12", sealed)
	authority, _ := pem.Decode(ca.PEM)
	var store bytes.Buffer
	java := keystore.New()
	if err := errors.Join(java.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{Certificate: keystore.Certificate{Type: "X509", Content: authority.Bytes}}),
		java.Store(&store, []byte("changeit"))); err != nil {
		t.Fatal(err)
	}
	jks := s.write("ca.jks", store.Bytes())
	password := s.write("password", []byte("secret\n"))

	for _, tt := range []struct {
		what, at string
		environ  []string
		options  []string // of -X, but for --command-config=...
		want     string   // of the error
	}{
		{what: "plaintext", at: "OPEN"},
		{what: "TLS by librdkafka's names", at: "SSL", options: []string{"security.protocol=ssl", "ssl.ca.location=" + trust}},
		{what: "TLS by rpk's names", at: "SSL", options: []string{"tls.enabled=true", "tls.ca=" + trust}},
		{what: "TLS without checks", at: "SSL", options: []string{"tls.enabled=true", "tls.insecure_skip_verify=true"}},
		{what: "a certificate in two files", at: "CLOSED", options: []string{"tls.ca=" + trust, "tls.cert=" + cert, "tls.key=" + key}},
		{what: "a certificate in one file", at: "CLOSED", options: []string{"ssl.ca.location=" + trust, "ssl.keystore.location=" + both}},
		{what: "a certificate in one file, by librdkafka's names", at: "CLOSED", options: []string{"ssl.ca.location=" + trust, "ssl.certificate.location=" + both, "ssl.key.location=" + both}},
		{what: "a file with both as that of the certificate", at: "CLOSED", options: []string{"ssl.ca.location=" + trust, "ssl.certificate.location=" + both}},
		{what: "a file of Kafka's", at: "SASL_SSL", options: []string{"--command-config=" + jaas}},
		{what: "a file that the environment names", at: "SASL_SSL", environ: []string{"CHRONIK_COMMAND_CONFIG=" + jaas}},
		{what: "a password in the environment", at: "SASL_SSL", environ: []string{"CHRONIK_CLIENT_SASL_PASSWORD=secret"}, options: []string{"user=alice", "tls.ca=" + trust}},
		{what: "a password in a file", at: "SCRAM", environ: []string{"CHRONIK_CLIENT_SASL_USERNAME=alice", "CHRONIK_CLIENT_SASL_PASSWORD_FILE=" + password}},
		{what: "the only mechanism that is there", at: "PASSWORDS", options: []string{"user=alice", "pass=secret", "tls.ca=" + trust}},
		{what: "a key store in PKCS12 and a trust store in JKS", at: "CLOSED", options: []string{
			"ssl.keystore.location=" + p12, "ssl.truststore.location=" + jks, "ssl.keystore.password=changeit", "ssl.truststore.password=changeit", "ssl.truststore.type=JKS",
		}},
		{what: "a token", at: "TOKENS", options: []string{"tls.ca=" + trust, "sasl.mechanism=OAUTHBEARER", "pass=token:" + token}},
		{what: "a token in a file", at: "TOKENS", options: []string{"tls.ca=" + trust, "sasl.oauthbearer.token.endpoint.url=file://" + s.write("good", []byte(token+"\n"))}},
		{what: "an option over the file", at: "SASL_SSL", options: []string{"--command-config=" + jaas, "sasl.mechanism=SCRAM-SHA-256"}},

		{what: "plaintext to TLS", at: "SSL", want: "@ requires TLS; set -X security.protocol=SSL"},
		{what: "plaintext to TLS with a user", at: "SASL_SSL", options: []string{"user=alice", "pass=secret"}, want: "@ requires TLS; set -X security.protocol=SASL_SSL,"},
		{what: "a protocol without SASL", at: "SASL_SSL", options: []string{"security.protocol=SSL", "tls.ca=" + trust, "sasl.mechanism=GSSAPI"}, want: "it must start with SASL_"},
		{what: "TLS to plaintext", at: "OPEN", options: []string{"security.protocol=SSL"}, want: "@ does not use TLS; specify a TLS port with -b, or set -X security.protocol=PLAINTEXT"},
		{what: "TLS to plaintext with logins", at: "SCRAM", options: []string{"security.protocol=SASL_SSL", "user=alice", "pass=secret"}, want: "or set -X security.protocol=SASL_PLAINTEXT"},
		{what: "an unknown authority", at: "SSL", options: []string{"tls.ca=" + other}, want: "the certificate of @ was issued by an untrusted CA"},
		{what: "another host's certificate", at: "ELSEWHERE", options: []string{"tls.ca=" + trust}, want: "the certificate of @ is not valid for localhost, only for elsewhere; connect with one of those names"},
		{what: "a certificate without check of the host", at: "ELSEWHERE", options: []string{"tls.ca=" + trust, "ssl.endpoint.identification.algorithm="}},
		{what: "no certificate", at: "CLOSED", options: []string{"tls.ca=" + trust}, want: "@ requires a client certificate; set -X ssl.keystore.location=FILE"},
		{what: "a stranger's certificate", at: "CLOSED", options: []string{"tls.ca=" + trust, "ssl.keystore.location=" + foreign}, want: "@ rejected the client certificate"},
		{what: "no login", at: "SCRAM", want: "@ requires authentication; set -X sasl.username=NAME"},
		{what: "no login by TLS", at: "SASL_SSL", options: []string{"tls.ca=" + trust}, want: "@ requires authentication"},
		{what: "a login where there is none", at: "OPEN", options: []string{"user=alice", "pass=secret"}, want: "@ does not use SASL; set -X security.protocol=PLAINTEXT"},
		{what: "a wrong password", at: "SCRAM", options: []string{"user=alice", "pass=Secret", "sasl.mechanism=SCRAM-SHA-256"}, want: "@ rejected the authentication of alice with SCRAM-SHA-256: wrong password or unknown user"},
		{what: "an unknown user", at: "SASL_SSL", options: []string{"tls.ca=" + trust, "user=bob", "pass=secret", "sasl.mechanism=plain"}, want: "@ rejected the authentication of bob with PLAIN: wrong password or unknown user"},
		{what: "a password for another mechanism", at: "SASL_SSL", options: []string{"tls.ca=" + trust, "user=alice", "pass=secret", "sasl.mechanism=SCRAM-SHA-512"}, want: "@ rejected the authentication of alice with SCRAM-SHA-512"},
		{what: "a mechanism that is not there", at: "SCRAM", options: []string{"security.protocol=SASL_PLAINTEXT", "user=alice", "pass=secret", "sasl.mechanism=PLAIN"}, want: "@ does not enable the SASL mechanism PLAIN; set -X sasl.mechanism=SCRAM-SHA-256"},
		{what: "no password", at: "SCRAM", options: []string{"user=alice"}, want: "no password for alice, and standard input is not a terminal; set CHRONIK_CLIENT_SASL_PASSWORD"},
		{what: "a token that is none", at: "TOKENS", options: []string{"tls.ca=" + trust, "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=file://" + tokens}, want: "@ rejected the token"},

		{what: "a file that is not there", at: "OPEN", options: []string{"--command-config=/none"}, want: "--command-config=/none: cannot be read: no such file or directory"},
		{what: "a trust store that is not there", at: "SSL", options: []string{"tls.ca=/none"}, want: "-X tls.ca=/none: cannot be read: no such file or directory"},
		{what: "an unknown option", at: "OPEN", options: []string{"sasl.usernam=x"}, want: "-X sasl.usernam: is not a connection or authentication property; did you mean sasl.username?"},
		{what: "a mechanism of no one", at: "OPEN", options: []string{"sasl.mechanism=AWS_MSK_IAM"}, want: "-X sasl.mechanism=AWS_MSK_IAM: is not supported; use SCRAM-SHA-256"},
	} {
		args := []string{"topic", "list", "-b", s.at[tt.at]}
		for _, o := range tt.options {
			if !strings.HasPrefix(o, "--") {
				o = "-X" + o
			}
			args = append(args, o)
		}
		code, out, errs := s.run("", tt.environ, args...)
		switch {
		case tt.want == "" && (code != 0 || out != "no topics\n"):
			t.Errorf("%s: exit code %d: %s%s", tt.what, code, out, errs)
		case tt.want != "" && (code == 0 || strings.Count(errs, "\n") != 1 || !strings.Contains(errs, strings.ReplaceAll(tt.want, "@", s.at[tt.at]))):
			t.Errorf("%s: exit code %d: %swant %s", tt.what, code, errs, tt.want)
		case strings.Contains(errs, "ecret"):
			t.Errorf("%s: the password is in the error: %s", tt.what, errs)
		}
	}
	if code, out, errs := s.run("", nil, "topic", "list", "-b", s.at["SSL"]+","+s.at["OPEN"]); code != 0 || out != "no topics\n" {
		t.Errorf("one of two addresses wants TLS: exit code %d: %s", code, errs)
	}
	if _, _, errs := s.run("", nil, "topic", "list", "-b", "127.0.0.1:1,"+s.at["SSL"]); !strings.Contains(errs, s.at["SSL"]+" requires TLS") {
		t.Errorf("an address where nothing is hides what is wrong with another: %s", errs)
	}
	if code, _, errs := s.run("", nil, "cluster", "status", "--exit-when-healthy", "-b", s.at["SCRAM"], "-Xuser=alice", "-Xpass=x"); code != 1 || strings.Count(errs, "\n") != 1 {
		t.Errorf("a wrong password is tried again: exit code %d: %s", code, errs)
	}
	// The certificate fits the address to begin with, and not the one that clients are told.
	_, port, _ := net.SplitHostPort(s.at["NUMBERED"])
	_, _, errs := s.run("", nil, "group", "list", "--timeout", "5s", "-b", "127.0.0.1:"+port, "-Xtls.ca="+trust)
	if want := "the certificate of localhost:" + port + " is not valid for localhost, only for 127.0.0.1"; !strings.Contains(errs, want) {
		t.Errorf("%s, want %s", errs, want)
	}
}

// Users are created, log in, get another password and are deleted; no password is an argument.
func TestUserCommands(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "OPEN://127.0.0.1:0,CLOSED://127.0.0.1:0", "listener.security.protocol.map", "OPEN:PLAINTEXT,CLOSED:SASL_PLAINTEXT", "inter.broker.listener.name", "OPEN",
		"sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN")
	file := s.write("password", []byte("\ufeffgeheim\r\nnot this\r\n"))
	login := func(password, mechanism string) []string {
		return []string{"topic", "list", "-b", s.at["CLOSED"], "-Xsecurity.protocol=SASL_PLAINTEXT", "-Xuser=alice", "-Xpass=" + password, "-Xsasl.mechanism=" + mechanism}
	}
	for _, tt := range []struct {
		input string
		args  []string
		code  int
		want  string // of the output, or of the error
	}{
		{args: []string{"user", "list"}, want: "no users\n"},
		{input: "secret\n", args: []string{"user", "create", "alice"}, want: "created alice, for SCRAM-SHA-256, SCRAM-SHA-512\n"},
		{args: login("secret", "SCRAM-SHA-256"), want: "no topics\n"},
		{args: login("secret", "SCRAM-SHA-512"), want: "no topics\n"},
		{args: login("secret", "PLAIN"), want: "no topics\n"},
		{input: "x\n", args: []string{"user", "create", "alice"}, code: 1, want: "user alice already exists; change the password with 'chronik-server user passwd alice'"},
		{args: []string{"user", "passwd", "alice", "--password-file", file}, want: "changed the password of alice, for SCRAM-SHA-256, SCRAM-SHA-512\n"},
		{args: login("geheim", "PLAIN"), want: "no topics\n"},
		{args: login("secret", "SCRAM-SHA-512"), code: 1, want: "wrong password"},
		{input: "x", args: []string{"user", "create", "bob", "--mechanism", "scram-sha-512", "--iterations", "8192", "--password-file", "-"}, want: "created bob, for SCRAM-SHA-512\n"},
		{args: []string{"user", "list", "--format", "name"}, want: "alice\nbob\n"},
		{args: []string{"user", "list"}, want: "NAME    MECHANISMS\nalice   SCRAM-SHA-256, SCRAM-SHA-512\nbob     SCRAM-SHA-512\n"},
		{input: "x", args: []string{"user", "create", "User:eve"}, code: 2, want: "User:eve: the prefix is only used in ACLs; create the user as eve"},
		{args: []string{"user", "passwd", "eve"}, code: 3, want: "user eve has no SCRAM credential"},
		{args: []string{"user", "create", "eve"}, code: 2, want: "the password on the first line of standard input is empty"},
		{args: []string{"user", "create", "eve", "--password-file", "/none"}, code: 2, want: "cannot read --password-file /none: no such file or directory"},
		{args: []string{"user", "create", "eve", "--iterations", "1"}, code: 2, want: "--iterations 1: must be between 4096 and 16384"},
		{args: []string{"user", "delete", "alice"}, code: 2, want: "confirm with --yes"},
		{args: []string{"user", "delete", "alice", "eve", "--yes"}, code: 3, want: "user eve has no SCRAM credential"},
		{input: "secret", args: []string{"user", "create", "alice"}, want: "created alice, for SCRAM-SHA-256, SCRAM-SHA-512\n"},
		{args: append([]string{"user", "delete", "alice", "--yes"}, login("secret", "SCRAM-SHA-256")[2:]...), want: "deleted alice\n"},
		{input: "secret", args: []string{"user", "create", "alice"}, want: "created alice, for SCRAM-SHA-256, SCRAM-SHA-512\n"},
		{args: append([]string{"user", "delete", "alice", "--yes"}, login("secret", "SCRAM-SHA-512")[2:]...), want: "deleted alice\n"},
		{input: "secret", args: []string{"user", "create", "alice"}, want: "created alice, for SCRAM-SHA-256, SCRAM-SHA-512\n"},
		{args: append([]string{"user", "delete", "alice", "--yes"}, login("secret", "PLAIN")[2:]...), want: "deleted alice\n"},
		{args: []string{"user", "list", "--format", "json"}, want: "[\n  {\n    \"name\": \"bob\",\n    \"mechanisms\": [\n      {\n        \"name\": \"SCRAM-SHA-512\",\n        \"iterations\": 8192\n      }\n    ]\n  }\n]\n"},
	} {
		if tt.args[0] == "user" && !slices.Contains(tt.args, "-b") {
			tt.args = append(tt.args, "-b", s.at["OPEN"])
		}
		code, out, errs := s.run(tt.input, nil, tt.args...)
		if code != tt.code || code == 0 && out != tt.want || !strings.Contains(out+errs, tt.want) {
			t.Errorf("%s: exit code %d: %s%swant %d, %s", tt.args, code, out, errs, tt.code, tt.want)
		}
	}
}

// A reader that waits also reads what a topic has got since: a partition more.
func TestFollowReadsNewPartitions(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "OPEN://127.0.0.1:0", "listener.security.protocol.map", "OPEN:PLAINTEXT", "inter.broker.listener.name", "OPEN")
	do := func(input string, args ...string) {
		if code, out, errs := s.run(input, nil, append(args, "-b", s.at["OPEN"])...); code != 0 {
			t.Fatalf("%s: exit code %d: %s%s", args, code, out, errs)
		}
	}
	do("", "topic", "create", "orders", "--partitions", "1")
	do("", "produce", "orders", "first")
	ctx, stop := context.WithCancel(t.Context())
	shown, out := io.Pipe()
	code := make(chan int, 1)
	go func() {
		p := &Program{Env: command.Env{Version: "v1.2.3-test", In: strings.NewReader(""), Out: out, Err: io.Discard}}
		code <- p.Main(ctx, []string{"consume", "orders", "--follow", "-b", s.at["OPEN"]})
		out.Close()
	}()
	if _, err := io.ReadFull(shown, make([]byte, len("first\n"))); err != nil {
		t.Fatal(err)
	}
	do("", "topic", "add-partitions", "orders", "--to", "2")
	do("", "produce", "orders", "-p", "1", "second")
	line := make([]byte, len("second\n"))
	if _, err := io.ReadFull(shown, line); err != nil || string(line) != "second\n" {
		t.Errorf("%q, %v", line, err)
	}
	stop()
	if c := <-code; c != 0 {
		t.Errorf("exit code %d", c)
	}
}

// A command that waits for records ends, and says why, when its user is deleted.
func TestDeletedUserWhoReads(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "OPEN://127.0.0.1:0,CLOSED://127.0.0.1:0", "listener.security.protocol.map", "OPEN:PLAINTEXT,CLOSED:SASL_PLAINTEXT", "inter.broker.listener.name", "OPEN",
		"sasl.enabled.mechanisms", "SCRAM-SHA-256")
	as := func(input string, args ...string) {
		if code, out, errs := s.run(input, nil, append(args, "-b", s.at["OPEN"])...); code != 0 {
			t.Fatalf("%s: exit code %d: %s%s", args, code, out, errs)
		}
	}
	as("secret", "user", "create", "alice")
	as("", "produce", "orders", "first")
	var errs bytes.Buffer
	shown, out := io.Pipe()
	code := make(chan int, 1)
	go func() {
		p := &Program{Env: command.Env{Version: "v1.2.3-test", In: strings.NewReader(""), Out: out, Err: &errs}}
		code <- p.Main(t.Context(), []string{"consume", "orders", "--follow", "-b", s.at["CLOSED"], "-Xuser=alice", "-Xpass=secret"})
		out.Close()
	}()
	if _, err := io.ReadFull(shown, make([]byte, len("first\n"))); err != nil {
		t.Fatal(err, <-code, errs.String())
	}
	as("", "user", "delete", "alice", "--yes")
	if _, err := io.Copy(io.Discard, shown); err != nil {
		t.Error(err)
	}
	if c := <-code; c != 1 || !strings.Contains(errs.String(), "rejected the authentication of alice with SCRAM-SHA-256") {
		t.Errorf("exit code %d: %s", c, errs.String())
	}
}
