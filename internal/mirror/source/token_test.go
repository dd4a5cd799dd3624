package source

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

func TestAnIdentityProvidersFailureIsNotBlamedOnTheSource(t *testing.T) {
	unavailable := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	busy, untrusted := httptest.NewServer(unavailable), httptest.NewTLSServer(unavailable)
	defer busy.Close()
	defer untrusted.Close()
	for url, remedy := range map[string]string{
		busy.URL:      "if this persists, check the identity provider",
		untrusted.URL: "inside sasl.jaas.config to the identity provider's CA",
	} {
		s, _ := running(t, map[string]string{
			"m": "bootstrap.servers=b:1\nsasl.username=id\nsasl.password=secret\nsasl.oauthbearer.token.endpoint.url=" + url,
		})
		login := clientOf(t, s, "m").OptValue(kgo.SASL).([]sasl.Mechanism)[0]
		_, _, err := login.Authenticate(t.Context(), "b:1")
		if !NotConnected(err) || !strings.HasSuffix(Explain(err).Error(), remedy) {
			t.Errorf("got %v, want the remedy %q", Explain(err), remedy)
		}
	}
}
