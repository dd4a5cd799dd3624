package attack

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// secured is the listener of the second part: clients have TLS there, and log in.
const secured = "SASL_SSL"

// The well-behaved client's user, whom the attackers know too.
const goodUser, goodPassword = "good", "a long password"

// keyID names the key of the identity provider.
const keyID = "provider"

// securedConfig describes a node with the listener secured. Its certificate, and the keys of an identity provider, are files in dir.
func securedConfig(ctx context.Context, bin, dir string) (proctest.Config, error) {
	c := proctest.Config{Bin: bin, Dir: dir, Nodes: 1, Listeners: []string{secured}}
	for _, args := range [][]string{{"cert", "ca"}, {"cert", "node", "--id", "1", "--host", "127.0.0.1"}} {
		cmd := exec.CommandContext(ctx, bin, args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return c, fmt.Errorf("%v: %w: %s", args, err, out)
		}
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return c, err
	}
	keys := filepath.Join(dir, "keys.json")
	text := fmt.Sprintf(`{"keys":[{"kty":"RSA","use":"sig","alg":"RS256","kid":%q,"e":"AQAB","n":%q}]}`, keyID, base64.RawURLEncoding.EncodeToString(key.N.Bytes()))
	if err := os.WriteFile(keys, []byte(text), 0o600); err != nil {
		return c, err
	}
	for _, o := range []string{
		"ssl.keystore.location=" + filepath.Join(dir, "node-1.pem"), "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file://" + keys, "sasl.oauthbearer.expected.issuer=provider", "sasl.oauthbearer.expected.audience=chronik",
	} {
		c.Args = append(c.Args, "-o", o)
	}
	c.Env = append(os.Environ(), fmt.Sprintf("CHRONIK_INITIAL_USERS=SCRAM-SHA-256=[name=%s,password=%s]", goodUser, goodPassword))
	return c, nil
}

// loggingIn are the options of a client of the listener secured.
func loggingIn(addr string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(addr), kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true}),
		kgo.SASL(plain.Auth{User: goodUser, Pass: goodPassword}.AsMechanism()),
	}
}

// connectSecured connects, logs in, and has a request answered.
func connectSecured(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	cl, err := kgo.NewClient(append(loggingIn(addr), kgo.RequestRetries(0))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return cl.Ping(ctx)
}
