package certs

import (
	"crypto/tls"
	"net/http"
)

// ProviderTransport makes HTTP requests to an identity provider. As in Kafka, its TLS settings are the ssl.* options
// of the OAUTHBEARER login module, and it always verifies the host name. Requests are rare, so each one reads the
// stores again and uses a new connection.
type ProviderTransport struct {
	Options  map[string]string // of the login module
	ReadFile func(name string) ([]byte, error)
}

// Check reads the stores. The error is an *Error that names the option to fix.
func (t ProviderTransport) Check() error {
	_, err := t.config()
	return err
}

func (t ProviderTransport) config() (*tls.Config, error) {
	s := Read(func(option string) string { return t.Options[option] })
	s.ClientAuth, s.CheckHost = "", true
	return Client(s, t.ReadFile)
}

// RoundTrip implements http.RoundTripper.
func (t ProviderTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if r.URL.Scheme == "https" {
		c, err := t.config()
		if err != nil {
			if r.Body != nil {
				r.Body.Close()
			}
			return nil, err
		}
		// An HTTPS proxy is verified with the same configuration, which therefore cannot be bound to one host.
		if proxy, _ := transport.Proxy(r); proxy == nil || proxy.Scheme != "https" {
			c = ForHost(c, r.URL.Hostname())
		}
		transport.TLSClientConfig = c
	}
	return transport.RoundTrip(r)
}
