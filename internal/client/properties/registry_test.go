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

// registryProperties reads each list of options as a later source.
func registryProperties(t *testing.T, sources string) *Properties {
	t.Helper()
	p := &Properties{}
	for options := range strings.SplitSeq(sources, "|") {
		if err := p.Options("-X", strings.Fields(options)); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestACredentialsSourceOverridesUnusedCredentials(t *testing.T) {
	const (
		user, token = " basic.auth.user.info=user:password ", " bearer.auth.token=token "
		basic       = " basic.auth.credentials.source=USER_INFO "
		static      = " bearer.auth.credentials.source=STATIC_TOKEN "
		oauth       = " bearer.auth.credentials.source=OAUTHBEARER " // fails, because it has no issuer
	)
	for sources, want := range map[string]string{
		user + token:                   "token",
		basic + user + token:           "user",
		basic + token:                  "token",
		basic + user + "|" + token:     "token",
		static + user + token:          "token",
		oauth + token:                  "error",
		oauth + user:                   "error",
		oauth + "|" + token:            "token",
		oauth + "|" + user:             "user",
		"schema.registry." + token[1:]: "token",
	} {
		access, err := registryProperties(t, sources).RegistryCredentials(noTerminal)
		got := access.User
		if err == nil && access.Token != nil {
			got, err = access.Token(t.Context())
		}
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("%s: got %q, %v; want %q", sources, got, err, want)
		}
	}
}

func TestPrefixedStoresApplyOnlyToTheRegistry(t *testing.T) {
	const kafka, registry = " ssl.truststore.location=kafka.pem ", " schema.registry.ssl.truststore.location=registry.pem "
	for sources, want := range map[string]string{ // the file that is missing
		kafka:                  "kafka.pem",
		registry + kafka:       "registry.pem",
		registry + "|" + kafka: "kafka.pem",
		"schema.registry.ssl.keystore.type=PEM schema.registry.ssl.keystore.location=client.pem": "client.pem",
	} {
		p := registryProperties(t, sources)
		if _, err := p.RegistryTLS("host"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want an error for %s", sources, err, want)
		}
		if _, err := p.TLS(); (err != nil) != strings.Contains(sources, kafka) {
			t.Errorf("%s: the brokers' configuration has the error %v", sources, err)
		}
	}
}
