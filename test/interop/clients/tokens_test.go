package clients

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafkagosasl "github.com/segmentio/kafka-go/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// identityProvider publishes its key at /keys and gives everyone who asks at /token a token of the user alice.
type identityProvider struct {
	*httptest.Server
	key *rsa.PrivateKey
}

func startIdentityProvider(t *testing.T) *identityProvider {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p := &identityProvider{key: key}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/keys":
			fmt.Fprintf(w, `{"keys":[{"kty":"RSA","use":"sig","alg":"RS256","kid":"1","n":%q,"e":%q}]}`, base64url(key.N.Bytes()), base64url(big.NewInt(int64(key.E)).Bytes()))
		case "/token":
			fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, p.token("chronik"))
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func base64url(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

func (p *identityProvider) token(audience string) string {
	now := time.Now().Unix()
	text := base64url([]byte(`{"alg":"RS256","kid":"1","typ":"JWT"}`)) + "." +
		base64url(fmt.Appendf(nil, `{"iss":"me","aud":%q,"sub":"alice","iat":%d,"exp":%d,"scope":"all"}`, audience, now, now+3600))
	hash := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, p.key, crypto.SHA256, hash[:])
	if err != nil {
		panic(err)
	}
	return text + "." + base64url(signature)
}

// Token implements sarama.AccessTokenProvider.
func (p *identityProvider) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: p.token("chronik")}, nil
}

// bearer is OAUTHBEARER for kafka-go, which leaves it to its users.
type bearer struct{ p *identityProvider }

func (bearer) Name() string { return "OAUTHBEARER" }

func (b bearer) Start(context.Context) (kafkagosasl.StateMachine, []byte, error) {
	return b, []byte("n,,\x01auth=Bearer " + b.p.token("chronik") + "\x01\x01"), nil
}

func (bearer) Next(_ context.Context, challenge []byte) (bool, []byte, error) {
	if len(challenge) > 0 {
		return false, nil, errors.New(string(challenge))
	}
	return true, nil, nil
}

// franz gives franz-go a token for each connection.
func (p *identityProvider) franz(context.Context) (oauth.Auth, error) {
	return oauth.Auth{Token: p.token("chronik")}, nil
}

// librdkafka are its settings to ask for tokens. The library of kcat is built without what that takes.
func (p *identityProvider) librdkafka() map[string]string {
	return map[string]string{
		"sasl.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.method": "oidc",
		"sasl.oauthbearer.client.id": "c", "sasl.oauthbearer.client.secret": "s", "sasl.oauthbearer.token.endpoint.url": p.URL + "/token",
	}
}

// java returns the settings of the Java client.
func (p *identityProvider) java() []string {
	return []string{
		"sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=" + p.URL + "/token",
		"sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
		`sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId="c" clientSecret="s";`,
	}
}

// server are the flags of nodes that take the tokens.
func (p *identityProvider) server() []string {
	return []string{
		"-o", "sasl.oauthbearer.jwks.endpoint.url=" + p.URL + "/keys",
		"-o", "sasl.oauthbearer.expected.issuer=me", "-o", "sasl.oauthbearer.expected.audience=chronik",
	}
}
