package properties

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func file(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func noTerminal(string) (string, error) { return "", errors.New("nobody to ask") }

// A file is read as Java reads it, whatever editor has saved it.
func TestFile(t *testing.T) {
	for text, want := range map[string]string{
		"sasl.username=alice\nsasl.password=a b":                                              "alice a b",
		"\ufeffsasl.username = alice\r\nsasl.password : x\r\n\r\n":                            "alice x",
		"# sasl.username=bob\n  ! more\n\tsasl.username\talice\nsasl.password x=y  \n":        "alice x=y",
		`sasl.username=\u00e4\ud83d\ude00` + "\n" + `sasl.password=a\\b\=\tc`:                 "ä😀 a\\b=\tc",
		"sasl.username=al\\\n   ice\nsasl.password=x\\\\\nacks=all":                           "alice x\\",
		"sasl.username=J\xf6rg\nsasl.password=\xa7":                                           "Jörg §", // ISO-8859-1
		"\xff\xfes\x00a\x00s\x00l\x00.\x00u\x00s\x00e\x00r\x00n\x00a\x00m\x00e\x00=\x00b\x00": "b ",
	} {
		p := &Properties{}
		if err := p.File("--command-config", file(t, text), nil); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		if got := p.get("sasl.username") + " " + p.get("sasl.password"); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	for text, want := range map[string]string{
		"acks=all\n\nsasl.mechanis=x": ":3: sasl.mechanis: unknown client property; did you mean sasl.mechanism?",
		"ssl.ca.locaton: x":           ":1: ssl.ca.locaton: unknown client property; did you mean ssl.ca.location?",
		`sasl.password=\u12`:          `:1: \u must be followed by four hexadecimal digits`,
		"a\x00b":                      "cannot be read: not UTF-8 text; use a Kafka client properties file",
		"sasl.login.refresh.window.factor=0.8\nssl.truststore.type=JKS\nkey.serializer=x": "",
	} {
		name := file(t, text)
		got := fmt.Sprint((&Properties{}).File("--command-config", name, nil))
		if want == "" && got != "<nil>" || !strings.HasSuffix(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

// What is named later counts, and takes the place of what says the same in another way.
func TestOrder(t *testing.T) {
	const jaas = `org.apache.kafka.common.security.scram.ScramLoginModule required username="filed" password='a"b;c=d';`
	for _, tt := range []struct {
		what    string
		file    string
		environ []string
		options []string
		want    string // user, password, mechanism
	}{
		{"the file", "sasl.jaas.config=" + jaas, nil, nil, `filed a"b;c=d SCRAM-SHA-256`},
		{"the password of an option", "sasl.jaas.config=" + jaas, nil, []string{"pass=typed"}, "filed typed SCRAM-SHA-256"},
		{"the user of an option", "sasl.jaas.config=" + jaas, nil, []string{"user=typed", "pass=x"}, "typed x SCRAM-SHA-256"},
		{"not the password of the environment", "sasl.jaas.config=" + jaas, []string{"CHRONIK_CLIENT_SASL_PASSWORD=other"}, nil, `filed a"b;c=d SCRAM-SHA-256`},
		{"the password of the environment", "sasl.username=filed\nsasl.mechanism=plain", []string{"CHRONIK_CLIENT_PASS=other"}, nil, "filed other PLAIN"},
		{"a JAAS line over a user", "sasl.username=filed", nil, []string{"sasl.jaas.config=" + jaas}, `filed a"b;c=d SCRAM-SHA-256`},
		{"the login module", "", nil, []string{`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b;`}, "a b PLAIN"},
	} {
		p := &Properties{}
		err := errors.Join(p.Environment(tt.environ), p.File("--command-config", file(t, tt.file), nil), p.Options("-X", tt.options))
		if err != nil {
			t.Fatal(err)
		}
		a, err := p.account()
		if err != nil {
			t.Fatal(err)
		}
		if got := a.user + " " + a.password + " " + a.mechanisms[0]; got != tt.want {
			t.Errorf("%s: %s, want %s", tt.what, got, tt.want)
		}
	}
}

// Without security.protocol a password itself is never sent in the clear.
func TestProtocol(t *testing.T) {
	for options, want := range map[string]string{
		"":                                   "plaintext",
		"user=a pass=b":                      "plaintext SCRAM-SHA-256 SCRAM-SHA-512",
		"user=a pass=b tls.enabled=true":     "TLS SCRAM-SHA-256 SCRAM-SHA-512 PLAIN",
		"user=a pass=b sasl.mechanism=PLAIN": "TLS PLAIN",
		"user=a pass=b sasl.mechanism=PLAIN security.protocol=sasl_plaintext": "plaintext PLAIN",
		"sasl.mechanism=OAUTHBEARER pass=token:x":                             "TLS OAUTHBEARER",
		"user=a security.protocol=SSL":                                        "TLS",
		"ssl.endpoint.identification.algorithm=":                              "plaintext",
	} {
		p := &Properties{}
		if err := p.Options("-X", strings.Fields(options)); err != nil {
			t.Fatal(err)
		}
		s, err := p.Security(noTerminal)
		if err != nil {
			t.Fatal(options, err)
		}
		got := "plaintext"
		if s.TLS != nil {
			got = "TLS"
		}
		for _, m := range s.Logins {
			got += " " + m.Name()
		}
		if got != want {
			t.Errorf("%s: %s, want %s", options, got, want)
		}
	}
}

// A secret may lie in another file, as for Kafka's providers of configurations.
func TestSecretsElsewhere(t *testing.T) {
	secrets := file(t, "alice=a b\n")
	for text, want := range map[string]string{
		"sasl.password=${file:" + secrets + ":alice}": "a b <nil>",
		"sasl.password=${env:PASSWORD}":               "x <nil>",
		"sasl.password=${file:" + secrets + ":bob}":   " NAME:1: sasl.password: " + secrets + " does not set bob",
	} {
		p, name := &Properties{}, file(t, text)
		err := p.File("--command-config", name, []string{"PASSWORD=x"})
		if got := fmt.Sprint(p.get("sasl.password"), " ", err); got != strings.ReplaceAll(want, "NAME", name) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// What clients of Kafka and librdkafka know about security is no mistake, whether it has an effect here or not.
func TestNamesOfOthers(t *testing.T) {
	for _, name := range strings.Fields(`ssl.truststore.type ssl.keystore.type ssl.protocol ssl.provider ssl.keymanager.algorithm ssl.trustmanager.algorithm
		ssl.secure.random.implementation ssl.engine.factory.class security.providers sasl.kerberos.service.name sasl.kerberos.kinit.cmd sasl.login.class
		sasl.login.callback.handler.class sasl.client.callback.handler.class sasl.login.refresh.min.period.seconds sasl.login.connect.timeout.ms
		sasl.login.retry.backoff.ms sasl.oauthbearer.scope.claim.name sasl.oauthbearer.sub.claim.name sasl.oauthbearer.header.urlencode
		ssl.curves.list ssl.sigalgs.list ssl.providers sasl.kerberos.keytab sasl.oauthbearer.method sasl.oauthbearer.config`) {
		p := &Properties{}
		if err := errors.Join(p.File("--command-config", file(t, name+"=x"), nil), p.Options("-X", []string{name + "=x"})); err != nil {
			t.Error(err)
		}
	}
}

func TestRevocationListsAreRefused(t *testing.T) {
	const line = "ssl.crl.location=revoked.pem"
	p := &Properties{}
	for _, err := range []error{p.File("--command-config", file(t, line), nil), p.Options("-X", []string{line})} {
		if err == nil || !strings.Contains(err.Error(), "certificate revocation lists are not supported") {
			t.Errorf("got %v", err)
		}
	}
}

// Each mistake names what was given and how to mend it, and no secret.
func TestMistakes(t *testing.T) {
	for options, want := range map[string]string{
		"security.protocol=TLS":                "-X security.protocol=TLS: unknown protocol; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
		"tls.enabled=yes":                      "-X tls.enabled=yes: must be true or false",
		"sasl.mechanism=AWS_MSK_IAM":           "-X sasl.mechanism=AWS_MSK_IAM: is not supported; use SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER or GSSAPI",
		"sasl.mechanism=PLAIN":                 "sasl.username: is missing: PLAIN requires a user name; set it, or set username in sasl.jaas.config",
		"sasl.jaas.config=secret":              "-X sasl.jaas.config: a login module consists of a class name, a flag such as required, options, and a semicolon",
		"tls.ca=/none/ca.pem":                  "-X tls.ca=/none/ca.pem: cannot be read: no such file or directory",
		"tls.cert=/none/a.pem tls.key=/none/b": "-X tls.cert=/none/a.pem: cannot be read: no such file or directory",
		"sasl.mechanism=OAUTHBEARER":           "sasl.oauthbearer.token.endpoint.url: is missing: OAUTHBEARER requires a token",
		"sasl.oauthbearer.token.endpoint.url=https://id.example.org/token sasl.username=a": "the client id or client secret is missing",
		"user=a": "nobody to ask",
	} {
		p := &Properties{}
		err := p.Options("-X", strings.Fields(options))
		if err == nil {
			_, err = p.Security(noTerminal)
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") && !strings.Contains(want, "secret") {
			t.Errorf("%s: %v, want %s", options, err, want)
		}
	}
	for variable, want := range map[string]string{
		"CHRONIK_CLIENT_SASL_USRNAME=x":                "CHRONIK_CLIENT_SASL_USRNAME: unknown client property; did you mean CHRONIK_CLIENT_SASL_USERNAME?",
		"CHRONIK_CLIENT_SASL_PASSWORD_FILE=/none":      "CHRONIK_CLIENT_SASL_PASSWORD_FILE=/none: cannot be read: no such file or directory",
		"CHRONIK_CLIENT_QUOTA_CALLBACK_CLASS=a.b.C":    "<nil>", // a property of nodes
		"CHRONIK_CLIENT_TLS_INSECURE_SKIP_VERIFY=true": "<nil>",
		"CHRONIK_CLIENT_SERVICE_HOST=10.0.0.7":         "<nil>", // by Kubernetes
	} {
		if got := fmt.Sprint((&Properties{}).Environment([]string{variable})); got != want {
			t.Errorf("%s: %s, want %s", variable, got, want)
		}
	}
}

// A token is asked for once, with the id and the secret of the client, and its reason is told where there is none.
func TestClientCredentials(t *testing.T) {
	asked := 0
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		w.Header().Set("Content-Type", "application/json")
		id, secret, _ := r.BasicAuth()
		if id != "billing" || secret != "hush" || r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "read write" {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"invalid_client","error_description":"wrong secret"}`)
			return
		}
		fmt.Fprint(w, `{"access_token":"a.b.c","token_type":"Bearer","expires_in":3600}`)
	}))
	defer provider.Close()
	message := func(secret string) (string, error) {
		p := &Properties{}
		if err := p.Options("-X", []string{
			"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=" + provider.URL + "/token",
			`sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId="billing" clientSecret="` + secret + `" scope="read write" extension_team="a";`,
		}); err != nil {
			return "", err
		}
		s, err := p.Security(noTerminal)
		if err != nil {
			return "", err
		}
		var first []byte
		for range 2 {
			if _, first, err = s.Logins[0].Authenticate(context.Background(), "localhost:9092"); err != nil {
				break
			}
		}
		return string(first), err
	}
	if got, err := message("hush"); got != "n,,\x01auth=Bearer a.b.c\x01team=a\x01\x01" || err != nil || asked != 1 {
		t.Errorf("%q, %v, asked %d times", got, err, asked)
	}
	if _, err := message("loud"); err == nil || !strings.Contains(err.Error(), "rejected the token request: wrong secret; check the client id, client secret and scope") {
		t.Error(err)
	}
}
