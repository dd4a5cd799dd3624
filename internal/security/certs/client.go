package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// Client makes the configuration of a client that is no node: it needs no key, and without a trust store it trusts whom the system trusts. file reads
// one that the settings name.
func Client(s Settings, file func(name string) ([]byte, error)) (*tls.Config, error) {
	from, err := s.fetch(file)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{}
	if s.KeyStore != "" || s.Key != "" || s.Chain != "" {
		if c.Certificates, err = s.read(from.keys); err != nil {
			return nil, err
		}
	}
	trusted, err := s.anchors(from.trusted)
	if err != nil {
		return nil, err
	}
	if c.MinVersion, c.MaxVersion, err = s.versions(); err != nil {
		return nil, err
	}
	s.CipherSuites = usableSuites(s.CipherSuites)
	if c.CipherSuites, err = s.suites(&c.MinVersion, &c.MaxVersion); err != nil {
		return nil, err
	}
	s.checkServer(c, trusted)
	return c, nil
}

// ClientExpires returns the earliest expiry time of a client's certificate and its intermediate certificates. The time is
// zero if c is nil or has no certificate.
func ClientExpires(c *tls.Config) time.Time {
	if c == nil || len(c.Certificates) == 0 {
		return time.Time{}
	}
	return (&state{pairs: c.Certificates}).firstToExpire().NotAfter
}

// ExpiresSoon reports whether an operator should be warned of an expiry time, which may be zero.
func ExpiresSoon(expires, now time.Time) bool {
	return !expires.IsZero() && expires.Sub(now) <= warnBefore
}

// usableSuites adapts a client's ssl.cipher.suites, which was probably written for Java, to what Go offers. It drops
// the suites that Go lacks or considers insecure, unless none would remain. One TLS 1.3 suite enables all of them,
// because Go cannot enable them individually.
func usableSuites(names []string) []string {
	var usable, latest []string
	for _, known := range tls.CipherSuites() {
		switch {
		case !slices.Contains(known.SupportedVersions, tls.VersionTLS12):
			latest = append(latest, known.Name)
		case slices.Contains(names, known.Name):
			usable = append(usable, known.Name)
		}
	}
	if slices.ContainsFunc(latest, func(name string) bool { return slices.Contains(names, name) }) {
		usable = append(usable, latest...)
	}
	if len(usable) == 0 {
		return names
	}
	return usable
}

// checkServer makes a client verify the certificate of a server, and its host name if the settings say so.
func (s *Settings) checkServer(c *tls.Config, trusted []*x509.Certificate) {
	if len(trusted) > 0 {
		c.RootCAs = pool(trusted)
	}
	if !s.CheckHost {
		verifyFor(c, nil)
	}
}

// ForHost returns a copy of a client's configuration for a connection to host. If the configuration verifies host
// names, the copy does so by Java's rule (authority.WithCommonName), and also accepts a certificate for an alias.
func ForHost(base *tls.Config, host string, aliases ...string) *tls.Config {
	c := base.Clone()
	c.ServerName = host
	if !c.InsecureSkipVerify {
		verifyFor(c, append([]string{host}, aliases...))
	}
	return c
}

// verifyFor makes a client verify the chain of a server, and that its certificate is for one of the hosts, if any.
func verifyFor(c *tls.Config, hosts []string) {
	c.InsecureSkipVerify = true // VerifyConnection verifies instead
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if err := verify(state.PeerCertificates, c.RootCAs, hosts); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		return nil
	}
}

func verify(presented []*x509.Certificate, roots *x509.CertPool, hosts []string) error {
	chains, err := presented[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: pool(presented[1:])})
	if err != nil || len(hosts) == 0 {
		return err
	}
	leaf := authority.WithCommonName(presented[0], chains...)
	if slices.ContainsFunc(hosts[1:], func(alias string) bool { return leaf.VerifyHostname(alias) == nil }) {
		return nil
	}
	return leaf.VerifyHostname(hosts[0])
}
