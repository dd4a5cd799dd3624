package authority

import (
	"crypto/x509"
	"net"
	"slices"
	"strings"
)

// WithCommonName returns a certificate whose VerifyHostname follows Java's rule: if there is no DNS subject
// alternative name, the common name serves as one. Go ignores the common name, and keytool writes nothing else by
// default. The result is c itself or a shallow copy.
//
// chains are those that c.Verify returned. Verify applies name constraints to alternative names only, so they are
// applied to the common name here. Without chains there are no constraints, as for a node's own certificate.
func WithCommonName(c *x509.Certificate, chains ...[]*x509.Certificate) *x509.Certificate {
	name := strings.ToLower(c.Subject.CommonName)
	if len(c.DNSNames) > 0 || !hostName.MatchString(name) || net.ParseIP(name) != nil {
		return c
	}
	if len(chains) > 0 && !slices.ContainsFunc(chains, func(chain []*x509.Certificate) bool { return permits(chain, name) }) {
		return c
	}
	named := *c
	named.DNSNames = []string{c.Subject.CommonName} // not name: ToLower maps a few other letters to ASCII
	return &named
}

// permits reports whether the DNS name constraints of every certificate in a chain allow a name.
func permits(chain []*x509.Certificate, name string) bool {
	within := func(domain string) bool {
		domain = strings.ToLower(domain)
		return domain == "" || name == domain || strings.HasSuffix(name, "."+strings.TrimPrefix(domain, "."))
	}
	overlaps := func(domain string) bool {
		_, parent, _ := strings.Cut(strings.ToLower(domain), ".")
		return within(domain) || name == "*."+parent
	}
	for _, c := range chain {
		if slices.ContainsFunc(c.ExcludedDNSDomains, overlaps) {
			return false
		}
		if len(c.PermittedDNSDomains) > 0 && !slices.ContainsFunc(c.PermittedDNSDomains, within) {
			return false
		}
	}
	return true
}
