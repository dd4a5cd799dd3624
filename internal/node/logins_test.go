package node

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// client connects to the n-th listener, and logs in if m is not nil.
func (n *Node) client(t *testing.T, port int, m sasl.Mechanism) *kgo.Client {
	t.Helper()
	opts := []kgo.Opt{kgo.SeedBrokers(n.net.ports[port].bound.Addr().String()), kgo.RequestRetries(0)}
	if m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func byPlain(user, password string) sasl.Mechanism {
	return plain.Auth{User: user, Pass: password}.AsMechanism()
}

func byScram(user, password string) sasl.Mechanism {
	return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
}

// Users log in at listeners with SASL, with the password that the cluster knows, and with one that the node is started with: the way back in.
func TestLogins(t *testing.T) {
	listeners := []string{
		"kafka.port", "", "listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0,SCRAM://127.0.0.1:0", "listener.security.protocol.map", "SCRAM:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms", "SCRAM-SHA-256,PLAIN", "listener.name.scram.sasl.enabled.mechanisms", "SCRAM-SHA-256",
	}
	cfg := settings(t, listeners...)
	if err := runUntilReady(t, cfg, func(n *Node) {
		user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
		if altered, err := kadm.NewClient(n.client(t, 0, nil)).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); errors.Join(err, altered.Error()) != nil {
			t.Fatal(err, altered.Error())
		}
		for _, c := range []struct {
			what string
			port int
			m    sasl.Mechanism
			want error
		}{
			{"SCRAM", 1, byScram("alice", "secret"), nil},
			{"PLAIN", 1, byPlain("alice", "secret"), nil},
			{"a wrong password", 1, byPlain("alice", "for now"), kerr.SaslAuthenticationFailed},
			{"SCRAM where it is alone", 2, byScram("alice", "secret"), nil},
			{"PLAIN where it is not offered", 2, byPlain("alice", "secret"), kerr.UnsupportedSaslMechanism},
		} {
			if err := n.client(t, c.port, c.m).Ping(t.Context()); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", c.what, err, c.want)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	cfg = settings(t, append(listeners, "data.dir", cfg.DataDir, "plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="for now";`)...)
	if err := runUntilReady(t, cfg, func(n *Node) {
		for _, password := range []string{"for now", "secret"} {
			if err := n.client(t, 1, byPlain("alice", password)).Ping(t.Context()); err != nil {
				t.Errorf("with the password %q: %v", password, err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
}

// The initial users count when the cluster is founded, and never later.
func TestInitialUsers(t *testing.T) {
	listeners := []string{"kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256"}
	file := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(file, []byte("SCRAM-SHA-256=[name=admin,password=secret]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg := settings(t, append(listeners, "initial.users.file", file)...)
	later := settings(t, append(listeners, "data.dir", cfg.DataDir, "initial.users", "SCRAM-SHA-256=[name=late,password=secret] SCRAM-SHA-256=[name=admin,password=new]")...)
	for _, cfg := range []*config.Config{cfg, later} {
		if err := runUntilReady(t, cfg, func(n *Node) {
			if err := n.client(t, 0, byScram("admin", "secret")).Ping(t.Context()); err != nil {
				t.Error(err)
			}
			if err := n.client(t, 0, byScram("late", "secret")).Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("a user that was named later: %v", err)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
	err := runUntilReady(t, settings(t, append(listeners, "initial.users.file", file+"x")...), nil)
	if err == nil || !strings.Contains(err.Error(), "initial.users.file="+file+"x") {
		t.Errorf("without the file: %v", err)
	}
}

// identityProvider returns a file with keys, and a function that signs a token of alice for an audience.
func identityProvider(t *testing.T) (keyFile string, issue func(audience string) string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return file, func(audience string) string {
		now := time.Now().Unix()
		signed, err := signer.Sign(fmt.Appendf(nil, `{"iss":"me","aud":%q,"client":"alice","iat":%d,"exp":%d}`, audience, now, now+60))
		if err != nil {
			t.Fatal(err)
		}
		text, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
}

// Clients log in with the signed tokens of an identity provider, whose keys are in a file here.
func TestTokens(t *testing.T) {
	file, issue := identityProvider(t)
	token := func(audience string) sasl.Mechanism { return oauth.Auth{Token: issue(audience)}.AsMechanism() }
	cfg := settings(t, "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
		"listener.name.sasl_plaintext.oauthbearer.sasl.server.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url", "file://"+file, "sasl.oauthbearer.expected.issuer", "me", "sasl.oauthbearer.expected.audience", "others,chronik",
		"listener.name.sasl_plaintext.sasl.oauthbearer.sub.claim.name", "client")
	if err := runUntilReady(t, cfg, func(n *Node) {
		if err := n.client(t, 0, token("chronik")).Ping(t.Context()); err != nil {
			t.Error(err)
		}
		if err := n.client(t, 0, token("somebody")).Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("a token for somebody else: %v", err)
		}
	}); err != nil {
		t.Fatal(err)
	}
}

func TestAMissingJWKSIsReported(t *testing.T) {
	file, _ := identityProvider(t)
	cfg := settings(t, "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url", "file://"+file+".later", "sasl.oauthbearer.jwks.endpoint.refresh.ms", "1000",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "100", "sasl.oauthbearer.expected.issuer", "me", "sasl.oauthbearer.expected.audience", "chronik")
	err := runUntilReady(t, cfg, func(n *Node) {
		awaitReport := func(want string) {
			wait.For(t, "the report "+want, func() error {
				if got := fmt.Sprint(n.problems()); !strings.Contains(got, want) {
					return errors.New(got)
				}
				return nil
			})
		}
		awaitReport("cannot fetch the JWKS, and admits no OAuth token")
		if err := os.Rename(file, file+".later"); err != nil {
			t.Fatal(err)
		}
		awaitReport("[]")
		if err := os.Remove(file + ".later"); err != nil {
			t.Fatal(err)
		}
		awaitReport("cannot fetch the JWKS, and keeps its previous keys")
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A node whose clients cannot come, because no user has a password, says so.
func TestNobodyCanLogIn(t *testing.T) {
	for users, warned := range map[string]bool{"": true, "SCRAM-SHA-256=[name=admin,password=x]": false} {
		cfg := settings(t, "kafka.port", "", "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256", "initial.users", users)
		if log := logOf(t, cfg, nil); strings.Contains(log, "no client can authenticate") != warned {
			t.Errorf("with the users %q, want a warning %v: %s", users, warned, log)
		}
	}
}
