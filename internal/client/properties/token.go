package properties

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/chronik-stream/chronik/internal/security/certs"
)

// tokenTimeout is how long an identity provider has for its answer.
const tokenTimeout = 10 * time.Second

// token returns the SASL mechanism that presents a token.
func (p *Properties) token(a *credentials) (sasl.Mechanism, error) {
	for pair := range strings.SplitSeq(p.get("sasl.oauthbearer.extensions"), ",") {
		if name, text, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			a.extensions[name] = text
		}
	}
	next, err := p.tokenSource(a)
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := next(ctx)
		return oauth.Auth{Token: token, Extensions: a.extensions}, err
	}), err
}

// tokenSource returns the function that supplies a token: the password, the content of a file, or a token that an identity
// provider issues for the ID and the secret of this client.
func (p *Properties) tokenSource(a *credentials) (func(context.Context) (string, error), error) {
	const endpoint = "sasl.oauthbearer.token.endpoint.url"
	at, err := url.Parse(p.get(endpoint))
	switch {
	case err != nil:
		return nil, p.wrong(endpoint, "is not a URL", "")
	case at.Scheme == "" && a.password != "":
		token := strings.TrimPrefix(a.password, "token:") // which rpk wants before it
		return func(context.Context) (string, error) { return token, nil }, nil
	case at.Scheme == "":
		return nil, p.wrong(endpoint, "is missing: OAUTHBEARER requires a token", "set it to the token endpoint of the identity provider or to a file:/// URL, or set sasl.password to a token")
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
	}
	secret := cmp.Or(p.get("sasl.oauthbearer.client.credentials.client.secret"), a.password)
	if a.user == "" || secret == "" {
		return nil, p.wrong("sasl.oauthbearer.client.credentials.client.id", "the client id or client secret is missing", "set clientId and clientSecret in sasl.jaas.config, or sasl.oauthbearer.client.credentials.client.id and .secret")
	}
	c := clientcredentials.Config{ClientID: a.user, ClientSecret: secret, TokenURL: at.String(), Scopes: strings.Fields(a.scope)}
	transport := certs.ProviderTransport{Options: a.options, ReadFile: p.readStore}
	if err := transport.Check(); err != nil && at.Scheme == "https" {
		return nil, p.wrong("sasl.jaas.config", "option "+err.Error(), "")
	}
	ctx := context.WithValue(context.Background(), oauth2.HTTPClient, &http.Client{Timeout: tokenTimeout, Transport: transport})
	source := c.TokenSource(ctx) // keeps a token until it ends
	return func(context.Context) (string, error) {
		t, err := source.Token()
		if err != nil {
			return "", p.refused(at, err)
		}
		return t.AccessToken, nil
	}, nil
}

// refused words an error of an identity provider.
func (p *Properties) refused(at *url.URL, err error) error {
	var r *oauth2.RetrieveError
	if errors.As(err, &r) {
		why := cmp.Or(r.ErrorDescription, r.ErrorCode, r.Response.Status)
		return fmt.Errorf("%s rejected the token request: %s; check the client id, client secret and scope", at.Host, why)
	}
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	return fmt.Errorf("cannot get a token from %s: %w", at.Host, err)
}
