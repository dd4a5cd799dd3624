package mirror_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/go-jose/go-jose/v4"
	"github.com/golang-jwt/jwt/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/security/jaas"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Every password contains secretWord.
const (
	secretWord     = "peppermint"
	sourcePassword = secretWord + "-tée"

	// The listeners of a secured source, and what a client needs to trust them.
	plaintextServer = "bootstrap.servers=src1:9092\n"
	tlsServer       = "bootstrap.servers=src1:9093\n"
	mutualServer    = "bootstrap.servers=src1:9094\n"
	saslServer      = "bootstrap.servers=src1:9095\n"
	trustCA         = "ssl.truststore.location=/tls/ca.pem\n"

	librdkafkaSCRAM = saslServer + "security.protocol=sasl_ssl\nssl.ca.location=/tls/ca.pem\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=mirror\nsasl.password="
)

// secured is a source with a listener for each kind of authentication, and a destination with credentials for each.
type secured struct {
	src, dst *cluster
	ca       *certstest.Authority
	token    string
	log      *lockedBuffer // of the destination
}

func startSecured(t *testing.T) *secured {
	s := &secured{ca: certstest.New(t, "ca"), log: &lockedBuffer{}}
	s.src, s.dst = newPair(t, testcluster.Options{Properties: map[string]string{
		"kafka.port": "", "bind.addr": "", "advertised.addr": "",
		"listeners":                            "PLAINTEXT://:9092,SSL://:9093,MUTUAL://:9094,SASL_SSL://:9095",
		"listener.security.protocol.map":       "PLAINTEXT:PLAINTEXT,SSL:SSL,MUTUAL:SSL,SASL_SSL:SASL_SSL",
		"listener.name.mutual.ssl.client.auth": "required",
		"ssl.keystore.location":                "/tls/node.pem",
		"ssl.truststore.location":              "/tls/ca.pem",
		"sasl.enabled.mechanisms":              "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"plain.sasl.jaas.config":               fmt.Sprintf(`%s required user_mirror="%s";`, jaas.Plain, sourcePassword),
		"initial.users":                        fmt.Sprintf("SCRAM-SHA-256=[name=mirror,password=%s];SCRAM-SHA-512=[name=mirror,password=%[1]s]", sourcePassword),
		"sasl.oauthbearer.jwks.endpoint.url":   "file:///tls/keys.json",
		"sasl.oauthbearer.expected.issuer":     "issuer",
		"sasl.oauthbearer.expected.audience":   "source",
	}}, testcluster.Options{Logger: slog.New(slog.NewTextHandler(s.log, &slog.HandlerOptions{Level: slog.LevelDebug}))})

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	testcluster.Must(t, err)
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1", Use: "sig", Algorithm: "ES256"}}})
	testcluster.Must(t, err)
	token := jwt.NewWithClaims(jwt.SigningMethodES256, jwt.MapClaims{
		"iss": "issuer", "aud": "source", "sub": "mirror", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(),
	})
	token.Header["kid"] = "1"
	s.token, err = token.SignedString(key)
	testcluster.Must(t, err)

	server, client := s.ca.Server("src1"), s.ca.Client("mirror")
	s.src.writeFile("/tls/keys.json", keys)
	s.src.writeFile("/tls/node.pem", server.Key, server.Cert)
	s.src.writeFile("/tls/ca.pem", s.ca.PEM)
	s.dst.writeFile("/tls/ca.pem", s.ca.PEM)
	s.dst.writeFile("/tls/client.pem", client.Key, client.Cert)
	s.dst.writeFile("/tls/client.crt", client.Cert)
	s.dst.writeFile("/tls/client.key", client.Key)
	s.dst.writeFile("/tls/token", []byte(s.token+"\r\n"))
	s.src.StartAll()
	s.dst.StartAll()
	return s
}

// create writes a properties file, and requests a mirror of the topic with the same name.
func (s *secured) create(name, properties string) error {
	s.setFile(name, properties)
	m := everything()
	m.Name, m.Topics = name, []string{name}
	return s.dst.tryCreate(m)
}

func (s *secured) setFile(name, properties string) {
	s.dst.writeFile("/etc/chronik/mirrors/"+name+".properties", []byte(properties))
}

func javaSASL(mechanism, module, password string) string {
	return saslServer + trustCA + fmt.Sprintf("security.protocol=SASL_SSL\nsasl.mechanism=%s\nsasl.jaas.config=%s required \\\n  username=\"mirror\" password=\"%s\";\n",
		mechanism, module, password)
}

// asNotepadUnicode returns a text in UTF-16 with a byte order mark and CRLF.
func asNotepadUnicode(text string) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		encoded = append(encoded, byte(unit), byte(unit>>8))
	}
	return string(encoded)
}

func TestSecuredSources(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := startSecured(t)
		scram := javaSASL("SCRAM-SHA-256", jaas.Scram, sourcePassword)
		for name, properties := range map[string]string{
			"tls":               tlsServer + trustCA + "security.protocol=SSL",
			"mutual-java":       mutualServer + trustCA + "security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location=/tls/client.pem",
			"mutual-librdkafka": mutualServer + "security.protocol=ssl\nssl.ca.location=/tls/ca.pem\nssl.certificate.location=/tls/client.crt\nssl.key.location=/tls/client.key",
			"plain":             javaSASL("PLAIN", jaas.Plain, sourcePassword),
			"scram-java":        scram + "key.deserializer=org.apache.kafka.common.serialization.StringDeserializer",
			"scram-librdkafka":  librdkafkaSCRAM + sourcePassword,
			"token":             saslServer + trustCA + "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:///tls/token",
			"utf-16":            asNotepadUnicode(scram),
			"utf-8-bom":         "\ufeff" + strings.ReplaceAll(scram, "\n", "\r\n"),
			"latin-1":           strings.ReplaceAll(scram, "é", "\xe9"),
		} {
			s.src.CreateTopic(name, 1, -1)
			s.src.Produce(name, 0, "a")
			if err := s.create(name, properties); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			awaitCopied(s.src, s.dst, name)
		}
		s.expectNoSecret(t)
	})
}

func TestSourceMistakesAreExplained(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := startSecured(t)
		stranger := certstest.New(t, "other").Client("mirror")
		s.dst.writeFile("/tls/stranger.pem", stranger.Key, stranger.Cert)
		s.dst.writeFile("/tls/other-ca.pem", certstest.New(t, "other").PEM)
		s.dst.Kafka = s.dst.Client("patient", kgo.RequestTimeoutOverhead(10*time.Second)) // like a command; closed connections are retried
		defer s.dst.Kafka.Close()
		wrong := secretWord + "-wrong"
		for _, tt := range []struct{ properties, want string }{
			{"security.protocol=SSL", "does not set bootstrap.servers"},
			{"bootstrap.servers=src1:1", "check that the source is running"},
			{tlsServer, "check that security.protocol"},
			{plaintextServer + trustCA, "check that security.protocol"},
			{saslServer + trustCA, "check that security.protocol"},
			{tlsServer + trustCA + "sasl.username=mirror\nsasl.password=" + wrong, "check that security.protocol"},
			{tlsServer + "ssl.ca.location=/tls/other-ca.pem", "set ssl.truststore.location"},
			{tlsServer + "ssl.ca.location=/tls/missing.pem", ":2: ssl.ca.location=/tls/missing.pem: cannot be read"},
			{mutualServer + trustCA, "set ssl.keystore.location"},
			{mutualServer + trustCA + "ssl.keystore.location=/tls/stranger.pem", "set ssl.keystore.location"},
			{librdkafkaSCRAM, "no password"},
			{librdkafkaSCRAM + wrong, "check the credentials"},
			{javaSASL("PLAIN", jaas.Plain, wrong), "check the credentials"},
			{javaSASL("AWS_MSK_IAM", jaas.Plain, wrong), "sasl.mechanism=AWS_MSK_IAM: is not supported"},
			{saslServer + trustCA + "sasl.mechanism=OAUTHBEARER\nsasl.password=" + wrong, "check the credentials"},
			{strings.ReplaceAll(javaSASL("PLAIN", jaas.Plain, wrong), ";", ""), "sasl.jaas.config"},
			{strings.ReplaceAll(librdkafkaSCRAM+wrong, "\n", " "), "put each property on a separate line"},
		} {
			if err := fmt.Sprint(s.create("broken", tt.properties)); !strings.Contains(err, tt.want) || strings.Contains(err, secretWord) {
				t.Errorf("%q:\n%s\nwant %q", tt.properties, err, tt.want)
			}
		}
		m := everything()
		m.Name = "absent"
		if err := fmt.Sprint(s.dst.tryCreate(m)); !strings.Contains(err, "/etc/chronik/mirrors/absent.properties does not exist") {
			t.Errorf("without a file: %s", err)
		}
		if len(s.dst.Image().Mirrors()) > 0 {
			t.Error("a mirror was created")
		}
		s.expectNoSecret(t)
	})
}

func TestAnExpiringClientCertificateIsReported(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := startSecured(t)
		expires := time.Now().Add(24 * time.Hour)
		old := s.ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "mirror"}, NotAfter: expires})
		s.dst.writeFile("/tls/client.pem", old.Key, old.Cert)
		s.dst.Must(s.create(mirrorName, mutualServer+trustCA+"ssl.keystore.location=/tls/client.pem"))
		s.awaitProblem("the client certificate of mirror", true)
		if got := s.dst.gauges("chronik_mirror_certificate_expiry_timestamp_seconds"); len(got) != 1 || int64(got[0]) != expires.Unix() {
			t.Errorf("the metric is %v, want %d", got, expires.Unix())
		}

		s.dst.change(clusterv1.ChangeMirror_ACTION_PAUSE) // the node no longer uses the files
		s.dst.Node(1).Kill()
		s.dst.StartAll()
		s.awaitProblem("the client certificate of mirror", true)

		renewed := s.ca.Client("mirror")
		s.dst.writeFile("/tls/client.pem", renewed.Key, renewed.Cert)
		s.awaitProblem("the client certificate of mirror", false)
	})
}

func TestADeletedMirrorHasNoWarnings(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := startSecured(t)
		s.dst.Must(s.create(mirrorName, librdkafkaSCRAM+sourcePassword))
		s.setFile(mirrorName, "")
		s.awaitProblem("cannot reload the source of mirror", true)
		s.dst.Must(mirrors.Delete(s.dst.Ctx, s.dst.Kafka, mirrorName))
		s.awaitProblem("cannot reload the source of mirror", false)
	})
}

func TestSourceFilesAreReloaded(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := startSecured(t)
		s.src.CreateTopic(mirrorName, 1, -1)
		testcluster.Must(t, s.create(mirrorName, librdkafkaSCRAM+sourcePassword))
		// A restart of the source ends the sessions that were authenticated earlier.
		restart := func(value string) {
			testcluster.Must(t, s.src.Stop())
			s.src.StartAll()
			s.src.Produce(mirrorName, 0, value)
		}
		awaitError := func(want string) {
			wait.For(t, "an error with "+want, func() error {
				if described := s.dst.describe().String(); !strings.Contains(described, want) {
					return fmt.Errorf("the description is %s", described)
				}
				return nil
			})
			s.expectNoSecret(t)
		}

		s.setFile(mirrorName, librdkafkaSCRAM+sourcePassword+"\nsasl.mechanism=SCRAM")
		s.awaitProblem("cannot reload the source of mirror", true)
		restart("after a broken edit")
		awaitCopied(s.src, s.dst, mirrorName)

		const rotated = secretWord + "-rotated"
		altered, err := s.src.Admin.AlterUserSCRAMs(s.src.Ctx, nil, []kadm.UpsertSCRAM{{User: "mirror", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: rotated}})
		testcluster.Must(t, err)
		testcluster.Must(t, altered.Error())
		restart("after a new password")
		awaitError("check the credentials")
		s.setFile(mirrorName, librdkafkaSCRAM+rotated)
		awaitCopied(s.src, s.dst, mirrorName)
		s.awaitProblem("cannot reload the source of mirror", false)

		ca := certstest.New(t, "next")
		server := ca.Server("src1")
		s.src.writeFile("/tls/node.pem", server.Key, server.Cert)
		restart("after a new CA")
		awaitError("set ssl.truststore.location")
		s.dst.writeFile("/tls/ca.pem", ca.PEM)
		awaitCopied(s.src, s.dst, mirrorName)
	})
}

func (s *secured) awaitProblem(text string, present bool) {
	s.dst.T.Helper()
	wait.For(s.dst.T, "the node's problems", func() error {
		resp, err := client.Call(s.dst.Ctx, s.dst.Kafka, &adminv1.Request{Operation: &adminv1.Request_ListProblems{
			ListProblems: &adminv1.ListProblemsRequest{},
		}})
		if err != nil || strings.Contains(resp.String(), text) != present {
			return fmt.Errorf("status %v, error %v", resp, err)
		}
		return nil
	})
}

// expectNoSecret searches what the destination shows and stores for passwords, tokens and keys.
func (s *secured) expectNoSecret(t *testing.T) {
	t.Helper()
	n := s.dst.Nodes[0]
	configs, err := s.dst.Admin.DescribeBrokerConfigs(s.dst.Ctx, n.ID)
	testcluster.Must(t, err)
	shownConfigs, err := json.Marshal(configs)
	testcluster.Must(t, err)
	metrics, err := n.Series().Gather()
	testcluster.Must(t, err)
	places := map[string]string{
		"the log": s.log.String(), "the configuration": string(shownConfigs), "the metrics": fmt.Sprint(metrics),
		"the descriptions": fmt.Sprint(s.dst.describeAll()), "the metadata": fmt.Sprint(s.dst.Image().Mirrors()),
	}
	testcluster.Must(t, readTree(n.Snapshot(), "/data", places))
	for place, content := range places {
		for _, secret := range []string{secretWord, s.token, "PRIVATE KEY"} {
			if strings.Contains(content, secret) {
				t.Errorf("%s has the secret %.20s", place, secret)
			}
		}
	}
}

// readTree adds the content of each file below dir to files.
func readTree(disk vfs.FS, dir string, files map[string]string) error {
	entries, err := disk.ReadDir(dir)
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if e.IsDir {
			err = readTree(disk, name, files)
		} else {
			var content []byte
			content, err = vfs.ReadFile(disk, name)
			files[name] = string(content)
		}
		if err != nil {
			return err
		}
	}
	return err
}

type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
