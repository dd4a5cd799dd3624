package properties

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
)

func TestATokenIsReplacedAfterItsClaimedExpiry(t *testing.T) {
	const past, future = `{"exp":1000}`, `{"exp":99999999999.5}`
	for _, c := range []struct {
		claims, fields string
		requests       int32
	}{
		{past, "", 2},
		{past, `,"expires_in":3600`, 2},
		{future, `,"expires_in":1`, 2},
		{future, "", 1},
	} {
		var requests atomic.Int32
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"access_token":"a.%s.c"%s}`, base64.RawURLEncoding.EncodeToString([]byte(c.claims)), c.fields)
		}))
		t.Cleanup(provider.Close)
		p := &Properties{}
		if err := p.Options("-X", []string{"sasl.oauthbearer.token.endpoint.url=" + provider.URL}); err != nil {
			t.Fatal(err)
		}
		next, err := p.tokenSource(&credentials{user: "id", password: "secret"}, &issuedToken{})
		for i := 0; i < 2 && err == nil; i++ {
			_, err = next(t.Context())
		}
		if err != nil || requests.Load() != c.requests {
			t.Errorf("%+v: two authentications took %d requests: %v", c, requests.Load(), err)
		}
	}
}

func TestAnOpaqueTokenIsNotReusedForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token, err := expiring(func() (*oauth2.Token, error) { return &oauth2.Token{AccessToken: "opaque"}, nil }).Token()
		if err != nil || time.Until(token.Expiry) != unknownLifetime {
			t.Errorf("got %+v, %v", token, err)
		}
	})
}

func TestATokenThatNoBrokerAcceptsIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issued, requests, outage := &issuedToken{}, 0, error(nil)
		provider := expiring(func() (*oauth2.Token, error) {
			requests++
			return &oauth2.Token{AccessToken: fmt.Sprint(requests), Expiry: time.Now().Add(time.Hour)}, outage
		})
		login := tokenLogin{issued: issued, Mechanism: oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := issued.get(provider)
			return oauth.Auth{Token: token}, err
		})}
		const accepted, rejected = "", `{"status":"invalid_token"}`
		authenticate := func(after time.Duration, challenge, wantToken string) {
			t.Helper()
			time.Sleep(after)
			session, _, err := login.Authenticate(t.Context(), "b:1")
			if err == nil {
				_, _, err = session.Challenge([]byte(challenge))
			}
			if err != nil || issued.token.AccessToken != wantToken {
				t.Fatalf("got token %s, %v; want %s", issued.token.AccessToken, err, wantToken)
			}
		}
		authenticate(0, accepted, "1")
		authenticate(rejectionPatience, rejected, "1")
		authenticate(rejectionPatience/2, rejected, "1")
		authenticate(rejectionPatience/2, rejected, "2")
		outage = errors.New("the provider is down")
		authenticate(rejectionPatience, accepted, "2")
		outage = nil
		authenticate(rejectionPatience, accepted, "2")
	})
}

func TestAFailingProviderIsNotFlooded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issued, requests, down := &issuedToken{}, 0, errors.New("the provider is down")
		outage := down
		provider := expiring(func() (*oauth2.Token, error) {
			requests++
			return &oauth2.Token{AccessToken: "token", Expiry: time.Now().Add(time.Hour)}, outage
		})
		failFor := func(d time.Duration, maxRequests int) {
			t.Helper()
			requests, outage = 0, down
			for began := time.Now(); time.Since(began) < d; time.Sleep(50 * time.Millisecond) {
				if _, err := issued.get(provider); !errors.Is(err, down) {
					t.Fatalf("got %v during the outage", err)
				}
			}
			if requests > maxRequests {
				t.Fatalf("an outage of %v took %d requests, want at most %d", d, requests, maxRequests)
			}
		}
		recoverAfter := func(d time.Duration) {
			t.Helper()
			outage = nil
			time.Sleep(d)
			if _, err := issued.get(provider); err != nil {
				t.Fatalf("got %v, %v after the outage", err, d)
			}
			time.Sleep(time.Hour)
		}
		failFor(10*time.Minute, 90)
		recoverAfter(10 * time.Second)
		failFor(2*time.Second, 2) // a later outage starts with the shortest pause again
		recoverAfter(time.Second)
	})
}

func TestAProviderMayExpectEitherEncodingOfTheSecret(t *testing.T) {
	for accepted, wantRejections := range map[string]int32{"a%2Bb%3D": 0, "a+b=": 2} {
		var rejections atomic.Int32
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, secret, _ := r.BasicAuth(); secret != accepted {
				rejections.Add(1)
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"access_token":"opaque","expires_in":1}`)
		}))
		t.Cleanup(provider.Close)
		p := &Properties{}
		if err := p.Options("-X", []string{"sasl.oauthbearer.token.endpoint.url=" + provider.URL}); err != nil {
			t.Fatal(err)
		}
		next, err := p.tokenSource(&credentials{user: "id", password: "a+b="}, &issuedToken{})
		for i := 0; i < 3 && err == nil; i++ {
			_, err = next(t.Context())
		}
		if err != nil || rejections.Load() != wantRejections {
			t.Errorf("a provider that accepts %s rejected %d requests: %v", accepted, rejections.Load(), err)
		}
	}
}
