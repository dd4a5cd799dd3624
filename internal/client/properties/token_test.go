package properties

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
		next, err := p.tokenSource(&credentials{user: "id", password: "secret"})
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
