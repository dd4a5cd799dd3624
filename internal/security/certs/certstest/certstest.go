// Package certstest issues certificates for tests.
package certstest

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// Authority issues certificates.
type Authority struct {
	t   testing.TB
	ca  authority.Issued
	PEM []byte // its own certificate
}

// Issued is a certificate with its key, in PEM.
type Issued struct{ Cert, Key []byte }

// New makes an authority.
func New(t testing.TB, name string) *Authority {
	t.Helper()
	ca, err := authority.New(&x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(365 * 24 * time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return &Authority{t, ca, ca.CertificatePEM()}
}

// Issue completes a template and signs it.
func (a *Authority) Issue(template *x509.Certificate) Issued {
	a.t.Helper()
	if template.NotBefore.IsZero() {
		template.NotBefore = time.Now().Add(-time.Hour)
	}
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(30 * 24 * time.Hour)
	}
	issued, err := a.ca.Issue(template)
	if err != nil {
		a.t.Fatal(err)
	}
	key, err := issued.KeyPEM()
	if err != nil {
		a.t.Fatal(err)
	}
	return Issued{issued.CertificatePEM(), key}
}

// Server issues a certificate for a node on loopback.
func (a *Authority) Server(name string) Issued {
	return a.Issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{"localhost", name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
}

// Node issues a certificate for a node, which names it.
func (a *Authority) Node(id int32, hosts ...string) Issued {
	a.t.Helper()
	template, err := authority.Node(id, hosts, time.Time{}, time.Time{})
	if err != nil {
		a.t.Fatal(err)
	}
	return a.Issue(template)
}

// Client issues a certificate for a user.
func (a *Authority) Client(name string) Issued {
	return a.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: []string{"Chronik"}}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
}

// Trust returns the configuration of a client that trusts the authority and shows a certificate, if it has one.
func (a *Authority) Trust(own ...Issued) *tls.Config {
	a.t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	c.RootCAs.AddCert(a.ca.Certificate)
	for _, o := range own {
		c.Certificates = append(c.Certificates, o.Pair(a.t))
	}
	return c
}

// Pair returns the certificate as package tls has it.
func (i Issued) Pair(t testing.TB) tls.Certificate {
	t.Helper()
	pair, err := tls.X509KeyPair(i.Cert, i.Key)
	if err != nil {
		t.Fatal(err)
	}
	return pair
}
