package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// AcceptHosts makes a client take a server whose certificate is for any of the hosts. If it is for none, the error is about the first.
func AcceptHosts(c *tls.Config, hosts []string) {
	c.InsecureSkipVerify = true // VerifyConnection checks in its place
	c.VerifyConnection = func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0]
		at := slices.IndexFunc(hosts, func(host string) bool { return leaf.VerifyHostname(host) == nil })
		_, err := leaf.Verify(x509.VerifyOptions{DNSName: hosts[max(at, 0)], Roots: c.RootCAs, Intermediates: pool(state.PeerCertificates[1:])})
		return err
	}
}
