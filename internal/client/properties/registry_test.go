package properties

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestTheBearerSourceSelectsTheRegistrysToken(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"%s %s %s %s"}`, r.URL.Path, id, secret, r.FormValue("scope"))
	}))
	defer provider.Close()
	const (
		inherit = "bearer.auth.credentials.source=SASL_OAUTHBEARER_INHERIT "
		own     = "bearer.auth.credentials.source=OAUTHBEARER "
		issuer  = "bearer.auth.issuer.endpoint.url=URL/registry "
		client  = "bearer.auth.client.id=r bearer.auth.client.secret=rs bearer.auth.scope=schemas "
		sasl    = "sasl.oauthbearer.token.endpoint.url=URL/kafka sasl.oauthbearer.client.id=k sasl.oauthbearer.client.secret=ks sasl.oauthbearer.scope=topics "
		scram   = "sasl.mechanism=SCRAM-SHA-256 sasl.username=u sasl.password=p "
	)
	for options, want := range map[string]string{
		own + issuer + client + sasl:                  "/registry r rs schemas",
		inherit + sasl:                                "/kafka k ks topics",
		inherit + sasl + client:                       "/kafka r rs schemas",
		inherit + sasl + issuer:                       "/registry k ks topics",
		own + issuer + "bearer.auth.token=static":     "static",
		own + issuer + sasl:                           "client secret is missing",
		inherit + issuer + scram:                      "client secret is missing",
		own + client + sasl:                           "bearer.auth.issuer.endpoint.url",
		"bearer.auth.credentials.source=STATIC_TOKEN": "requires a token",
		"bearer.auth.credentials.source=CUSTOM":       "is not supported",
	} {
		p := &Properties{}
		if err := p.Options("-X", strings.Fields(strings.ReplaceAll(options, "URL", provider.URL))); err != nil {
			t.Fatal(err)
		}
		access, err := p.RegistryCredentials(noTerminal)
		got := ""
		if err == nil {
			got, err = access.Token(t.Context())
		}
		if got != want && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %q, %v; want %q", options, got, err, want)
		}
	}
}
