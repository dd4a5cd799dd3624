package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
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
	if c.CipherSuites, err = s.suites(&c.MinVersion, &c.MaxVersion); err != nil {
		return nil, err
	}
	s.checkServer(c, trusted)
	return c, nil
}

// checkServer makes a client check the certificate of a server, and its name if the settings say so.
func (s *Settings) checkServer(c *tls.Config, trusted []*x509.Certificate) {
	if len(trusted) > 0 {
		c.RootCAs = pool(trusted)
	}
	if !s.CheckHost {
		verifyFor(c, func(*x509.Certificate) string { return "" })
	}
}

// AcceptHosts makes a client take a server whose certificate is for any of the hosts. If it is for none, the error is about the first.
func AcceptHosts(c *tls.Config, hosts []string) {
	verifyFor(c, func(leaf *x509.Certificate) string {
		at := slices.IndexFunc(hosts, func(host string) bool { return leaf.VerifyHostname(host) == nil })
		return hosts[max(at, 0)]
	})
}

// verifyFor makes a client check the certificate of a server for the name that host chooses; for none if that is empty.
func verifyFor(c *tls.Config, host func(leaf *x509.Certificate) string) {
	c.InsecureSkipVerify = true // VerifyConnection checks in its place
	c.VerifyConnection = func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0]
		_, err := leaf.Verify(x509.VerifyOptions{DNSName: host(leaf), Roots: c.RootCAs, Intermediates: pool(state.PeerCertificates[1:])})
		return err
	}
}
