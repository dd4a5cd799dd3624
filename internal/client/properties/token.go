package properties

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

const (
	saslEndpoint = "sasl.oauthbearer.token.endpoint.url"
	saslClientID = "sasl.oauthbearer.client.credentials.client.id"
)

const (
	// tokenTimeout is how long an identity provider has for its answer.
	tokenTimeout = 10 * time.Second
	// unknownLifetime is assumed for a token whose provider does not reveal its expiry.
	unknownLifetime = time.Minute
	// rejectionPatience is how long a token is used although no broker accepts it. Providers limit the rate of requests.
	rejectionPatience = 30 * time.Second
	// shortestTokenRetry and longestTokenRetry bound the pause after a failed request. Each connection attempt needs a token.
	shortestTokenRetry = time.Second
	longestTokenRetry  = 10 * time.Second
)

// ProviderError is a failure to get a token from an identity provider. Its message includes the remedy.
type ProviderError struct{ error }

func (e ProviderError) Unwrap() error { return e.error }

// token returns the SASL mechanism that presents a token.
func (p *Properties) token(a *credentials) (sasl.Mechanism, error) {
	for pair := range strings.SplitSeq(p.get("sasl.oauthbearer.extensions"), ",") {
		if name, text, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			a.extensions[name] = text
		}
	}
	issued := &issuedToken{}
	next, err := p.tokenSource(a, issued)
	return tokenLogin{issued: issued, Mechanism: oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := next(ctx)
		return oauth.Auth{Token: token, Extensions: a.extensions}, err
	})}, err
}

// tokenLogin records that a broker has accepted a token. The client library does not pass a rejection to the mechanism.
type tokenLogin struct {
	sasl.Mechanism
	issued *issuedToken
}

func (m tokenLogin) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	session, token, err := m.Mechanism.Authenticate(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	m.issued.presentedAt.CompareAndSwap(nil, new(time.Now()))
	return tokenSession{session, m.issued}, token, nil
}

type tokenSession struct {
	sasl.Session
	issued *issuedToken
}

func (s tokenSession) Challenge(challenge []byte) (bool, []byte, error) {
	done, response, err := s.Session.Challenge(challenge)
	if done && err == nil {
		s.issued.presentedAt.Store(nil)
	}
	return done, response, err
}

// issuedToken is the latest token of an identity provider. It is replaced when it expires, or when the brokers no longer
// accept it, as after the provider has replaced its signing key.
type issuedToken struct {
	presentedAt atomic.Pointer[time.Time] // the first SASL attempt since a broker last accepted a token, or nil

	mu    sync.Mutex // held during a request, so that concurrent connections share it
	token *oauth2.Token

	failure               error // of the last request
	failingSince, retryAt time.Time
}

func (i *issuedToken) get(provider oauth2.TokenSource) (string, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	at := i.presentedAt.Load()
	if !i.token.Valid() || at != nil && time.Since(*at) >= rejectionPatience {
		token, err := i.requestLocked(provider)
		switch {
		case err == nil:
			i.token = token
		case !i.token.Valid(): // otherwise it may still work, because the last attempt may only have lost its connection
			return "", err
		}
		i.presentedAt.Store(nil)
	}
	return i.token.AccessToken, nil
}

// requestLocked requests a token. During the pause after a failure, it returns that failure again.
func (i *issuedToken) requestLocked(provider oauth2.TokenSource) (*oauth2.Token, error) {
	if i.failure == nil {
		i.failingSince = time.Now()
	} else if time.Now().Before(i.retryAt) {
		return nil, i.failure
	}
	token, err := provider.Token()
	i.failure, i.retryAt = err, time.Now().Add(clock.Backoff(time.Since(i.failingSince), shortestTokenRetry, longestTokenRetry))
	return token, err
}

// tokenSource returns the function that supplies a token: the password, the content of a file, or a token that an identity
// provider issues for the ID and the secret of this client.
func (p *Properties) tokenSource(a *credentials, issued *issuedToken) (func(context.Context) (string, error), error) {
	at, err := url.Parse(p.get(saslEndpoint))
	switch {
	case err != nil || at.Scheme != "":
		return p.issuerTokens(p.saslIssuer(a), issued)
	case a.password != "":
		token := strings.TrimPrefix(a.password, "token:") // which rpk wants before it
		return func(context.Context) (string, error) { return token, nil }, nil
	}
	return nil, p.wrong(saslEndpoint, "is missing: OAUTHBEARER requires a token",
		"set it to the token endpoint of the identity provider or to a file:/// URL, or set sasl.password to a token")
}

// issuer describes the requests for tokens.
type issuer struct {
	endpoint          string // the name of the property with the URL
	id, secret, scope string
	options           map[string]string // of sasl.jaas.config, for TLS
	incomplete        error             // applies if the ID or the secret is missing
}

func (p *Properties) saslIssuer(a *credentials) issuer {
	return issuer{
		endpoint: saslEndpoint, id: a.user, scope: a.scope, options: a.options,
		secret: cmp.Or(p.get("sasl.oauthbearer.client.credentials.client.secret"), a.password),
		incomplete: p.wrong(saslClientID, "the client id or client secret is missing",
			"set clientId and clientSecret in sasl.jaas.config, or sasl.oauthbearer.client.credentials.client.id and .secret; "+
				"client assertions are not supported"),
	}
}

// issuerTokens returns the function that reads a token from a file, or requests one from an identity provider.
func (p *Properties) issuerTokens(from issuer, issued *issuedToken) (func(context.Context) (string, error), error) {
	endpoint := from.endpoint
	at, err := url.Parse(p.get(endpoint))
	switch {
	case err != nil:
		return nil, p.wrong(endpoint, "is not a URL", "")
	case at.Scheme == "file":
		return func(context.Context) (string, error) {
			token, err := p.readText(at.Path)
			if err != nil {
				return "", p.wrong(endpoint, "cannot be read: "+reason(err), "use a file that contains a token")
			}
			return strings.TrimSpace(token), nil
		}, nil
	case at.Scheme != "https" && at.Scheme != "http":
		return nil, p.wrong(endpoint, "must be an https, http or file URL", "")
	case from.id == "" || from.secret == "":
		return nil, from.incomplete
	}
	c := clientcredentials.Config{ClientID: from.id, ClientSecret: from.secret, TokenURL: at.String(), Scopes: strings.Fields(from.scope)}
	transport := certs.ProviderTransport{Options: from.options, ReadFile: p.readStore}
	if err := transport.Check(); err != nil && at.Scheme == "https" {
		return nil, p.wrong("sasl.jaas.config", "option "+err.Error(), "")
	}
	provider := expiring(tokenRequest(&c, transport))
	return func(context.Context) (string, error) {
		token, err := issued.get(provider)
		if err != nil {
			return "", ProviderError{from.explain(at, err)}
		}
		return token, nil
	}, nil
}

// tokenRequest returns a function that requests a token, and is not safe for concurrent use. The library URL-encodes the credentials,
// as RFC 6749 requires. Kafka's clients do not by default, and some providers accept only their form, so it is the fallback.
func tokenRequest(c *clientcredentials.Config, transport http.RoundTripper) func() (*oauth2.Token, error) {
	through := func(c *clientcredentials.Config, transport http.RoundTripper) func() (*oauth2.Token, error) {
		ctx := context.WithValue(context.Background(), oauth2.HTTPClient, &http.Client{Timeout: tokenTimeout, Transport: transport})
		return func() (*oauth2.Token, error) { return c.Token(ctx) }
	}
	preferred := through(c, transport)
	if both := c.ClientID + c.ClientSecret; url.QueryEscape(both) == both {
		return preferred
	}
	fallback := through(&clientcredentials.Config{
		ClientID: c.ClientID, ClientSecret: c.ClientSecret, TokenURL: c.TokenURL, Scopes: c.Scopes, AuthStyle: oauth2.AuthStyleInHeader,
	}, unencodedBasic{transport, c.ClientID, c.ClientSecret})
	return func() (*oauth2.Token, error) {
		token, err := preferred()
		r, responded := errors.AsType[*oauth2.RetrieveError](err)
		if !responded || r.Response.StatusCode >= http.StatusInternalServerError || r.Response.StatusCode == http.StatusTooManyRequests {
			return token, err
		}
		token, fallbackErr := fallback()
		if fallbackErr != nil {
			return nil, err
		}
		preferred, fallback = fallback, preferred // providers count failed authentications
		return token, nil
	}
}

// unencodedBasic replaces the credentials of a request with their literal form.
type unencodedBasic struct {
	next       http.RoundTripper
	id, secret string
}

func (b unencodedBasic) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get("Authorization") != "" { // a redirect to another host has none
		req = req.Clone(req.Context())
		req.SetBasicAuth(b.id, b.secret)
	}
	return b.next.RoundTrip(req)
}

// expiring gives each new token an expiry time. The library reuses a token forever if the optional expires_in is missing.
// A caching gateway can also repeat an outdated expires_in, whereas brokers apply the token's own claim.
type expiring func() (*oauth2.Token, error)

// Token implements oauth2.TokenSource.
func (request expiring) Token() (*oauth2.Token, error) {
	t, err := request()
	if err != nil {
		return nil, err
	}
	claimed, found := claimedExpiry(t.AccessToken)
	switch {
	case found && (t.Expiry.IsZero() || claimed.Before(t.Expiry)):
		t.Expiry = claimed
	case t.Expiry.IsZero():
		t.Expiry = time.Now().Add(unknownLifetime)
	}
	return t, nil
}

// claimedExpiry returns the unverified exp claim of a JWT. Other tokens are opaque.
func claimedExpiry(token string) (_ time.Time, found bool) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}, false
	}
	var claims struct {
		Exp float64 `json:"exp"`
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err == nil {
		err = json.Unmarshal(payload, &claims)
	}
	return time.Unix(int64(claims.Exp), 0), err == nil && claims.Exp > 0
}

// explain adds the remedy to an error of an identity provider.
func (i issuer) explain(at *url.URL, err error) error {
	var r *oauth2.RetrieveError
	if errors.As(err, &r) {
		why := cmp.Or(r.ErrorDescription, r.ErrorCode, r.Response.Status)
		if code := r.Response.StatusCode; code >= http.StatusInternalServerError || code == http.StatusTooManyRequests {
			return fmt.Errorf("cannot get a token from %s: %s; if this persists, check the identity provider", at.Host, why)
		}
		return fmt.Errorf("%s rejected the token request: %s; check the client id, client secret and scope", at.Host, why)
	}
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	remedy := "check the identity provider, and " + i.endpoint
	switch {
	case !errors.As(err, &x509.UnknownAuthorityError{}):
	case i.options == nil && i.endpoint != saslEndpoint:
		remedy = "add the identity provider's CA to those of the system"
	default:
		remedy = "set the option ssl.truststore.location inside sasl.jaas.config to the identity provider's CA"
	}
	return fmt.Errorf("cannot get a token from %s: %w; %s", at.Host, err, remedy)
}
