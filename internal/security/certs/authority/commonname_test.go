package authority

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
)

func TestWithCommonName(t *testing.T) {
	type names = []string
	for _, tt := range []struct {
		what, commonName, host string
		leaf, ca               x509.Certificate
		want                   bool
	}{
		{what: "no alternative names", commonName: "Broker.example.org", host: "broker.example.org", want: true},
		{what: "another host", commonName: "broker", host: "other"},
		{what: "a wildcard", commonName: "*.example.org", host: "broker.example.org", want: true},
		{what: "a bare wildcard", commonName: "*", host: "broker"},
		{what: "an address", commonName: "10.0.0.7", host: "10.0.0.7"},
		{what: "a Kelvin sign", commonName: "bro\u212aer", host: "broker"},
		{what: "a DNS name", commonName: "broker", host: "broker", leaf: x509.Certificate{DNSNames: names{"other"}}},
		{what: "only an IP name", commonName: "broker", host: "broker", leaf: x509.Certificate{IPAddresses: []net.IP{net.IPv6loopback}}, want: true},
		{what: "a permitted domain", commonName: "a.example.org", host: "a.example.org", ca: x509.Certificate{PermittedDNSDomains: names{"example.org"}}, want: true},
		{what: "outside of it", commonName: "myexample.org", host: "myexample.org", ca: x509.Certificate{PermittedDNSDomains: names{"example.org"}}},
		{what: "an excluded domain", commonName: "a.example.org", host: "a.example.org", ca: x509.Certificate{ExcludedDNSDomains: names{".example.org"}}},
		{what: "a wildcard over it", commonName: "*.example.org", host: "a.example.org", ca: x509.Certificate{ExcludedDNSDomains: names{"a.example.org"}}},
	} {
		tt.leaf.Subject = pkix.Name{CommonName: tt.commonName}
		err := WithCommonName(&tt.leaf, []*x509.Certificate{&tt.leaf, &tt.ca}).VerifyHostname(tt.host)
		if (err == nil) != tt.want {
			t.Errorf("%s: %v, want a match: %t", tt.what, err, tt.want)
		}
	}
}
