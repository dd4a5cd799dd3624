package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// intermediates returns the certificates that a pair presents after its leaf. It omits the root, and everything from
// the first CA whose key is in the trust store, because a peer uses its own copies of those.
func (s *state) intermediates(pair tls.Certificate) (list []*x509.Certificate) {
	for _, der := range pair.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil || authority.SelfSigned(c) || hasKeyOf(s.trusted, c) {
			break
		}
		list = append(list, c)
	}
	return list
}

func hasKeyOf(cas []*x509.Certificate, c *x509.Certificate) bool {
	return slices.ContainsFunc(cas, func(ca *x509.Certificate) bool {
		return slices.Equal(ca.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo) && slices.Equal(ca.RawSubject, c.RawSubject)
	})
}

// firstToExpire returns the leaf or intermediate certificate that expires first.
func (s *state) firstToExpire() *x509.Certificate {
	var all []*x509.Certificate
	for _, pair := range s.pairs {
		all = append(append(all, pair.Leaf), s.intermediates(pair)...)
	}
	return slices.MinFunc(all, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

func (s *state) validAt(at time.Time) bool {
	return !s.begins().After(at) && s.firstToExpire().NotAfter.After(at)
}

// verify returns why a node with the same trust store would reject the certificate with which this node connects.
func (s *state) verify(at time.Time) error {
	_, err := s.pairs[0].Leaf.Verify(x509.VerifyOptions{
		Roots: pool(s.trusted), Intermediates: pool(s.intermediates(s.pairs[0])), CurrentTime: at,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return err
}

func isUnknownCA(err error) bool { return errors.As(err, new(x509.UnknownAuthorityError)) }

// Rejected returns why other nodes reject new connections with this node's certificate, as of the last Check. Open
// connections continue, so nothing else fails until one of them closes. It is nil for the listeners of clients.
func (k *Keeper) Rejected() error { return *k.rejected.Load() }

// verifyOwn updates the result of Rejected. A trust store that has never listed the node's own CA proves nothing: each
// node may have a separate CA, and trust only those of the others.
func (k *Keeper) verifyOwn() {
	var err error
	if k.o.Settings().Nodes {
		err = k.now.Load().verify(k.time())
	}
	k.selfTrusted = k.selfTrusted || err == nil
	if isUnknownCA(err) && !k.selfTrusted {
		err = nil
	}
	k.rejected.Store(&err)
}

// CheckPeers returns why nodes with the same settings could not connect to each other. If ownCA is false, the trust store
// may lack the CA of the certificate, as for verifyOwn.
func (k *Keeper) CheckPeers(ownCA bool) *Error {
	settings, s := k.o.Settings(), k.now.Load()
	pair := s.pairs[0]
	err := s.verify(k.time())
	switch {
	case err != nil && slices.ContainsFunc(append(s.intermediates(pair), pair.Leaf), hasWeakSignature):
		return &Error{settings.keyProperty(), "the certificate chain has a SHA-1 signature, which nodes reject", "reissue it with SHA-256"}
	case isUnknownCA(err) && ownCA:
		return &Error{
			settings.keyProperty(), "the trust store lacks the CA of this certificate, so brokers would reject each other on the Raft port",
			"add the CA to the trust stores of all nodes, and any intermediate certificates to the key store",
		}
	case err != nil && !isUnknownCA(err):
		return &Error{settings.keyProperty(), "other nodes would reject the certificate: " + err.Error(), "reissue it"}
	case !s.hasSuiteFor(pair.Leaf):
		return &Error{
			"ssl.cipher.suites", fmt.Sprintf("no suite fits the %s key of the Raft port", pair.Leaf.PublicKeyAlgorithm),
			"list one that does in listener.name.raft.ssl.cipher.suites",
		}
	}
	return nil
}

// UnusableCAs returns an error for each trusted certificate that admits no client, unless the trust store also has a
// renewed copy. Java ignores the validity period, the extended key usage and unknown extensions of a trusted certificate.
func (k *Keeper) UnusableCAs() (errs []error) {
	trusted := k.now.Load().admitting()
	o := x509.VerifyOptions{Roots: pool(trusted), CurrentTime: k.time(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	usable := slices.DeleteFunc(slices.Clone(trusted), func(c *x509.Certificate) bool {
		_, err := c.Verify(o)
		return err != nil
	})
	for _, c := range trusted {
		if _, err := c.Verify(o); err != nil && !hasKeyOf(usable, c) {
			errs = append(errs, fmt.Errorf("%q: %w", c.Subject, err))
		}
	}
	return errs
}

// HasCompetingKeys reports whether the order of the key store can decide which certificate a client gets.
func (k *Keeper) HasCompetingKeys() bool {
	seen := map[x509.PublicKeyAlgorithm]bool{}
	for _, pair := range k.now.Load().pairs {
		if seen[pair.Leaf.PublicKeyAlgorithm] {
			return true
		}
		seen[pair.Leaf.PublicKeyAlgorithm] = true
	}
	return false
}

// AdmitsJoinedCAs reports whether the listener admits clients by a PEM trust store with several certificates in one line.
// Kafka reads only one certificate of such a line.
func (k *Keeper) AdmitsJoinedCAs() bool {
	s := k.now.Load()
	return len(s.admitting()) > 0 && s.joinedCAs
}

// hasWeakSignature reports whether Go rejects a signature that Java accepts from a private CA.
func hasWeakSignature(c *x509.Certificate) bool {
	return (c.SignatureAlgorithm == x509.SHA1WithRSA || c.SignatureAlgorithm == x509.ECDSAWithSHA1) && !bytes.Equal(c.RawSubject, c.RawIssuer)
}

// hasSuiteFor reports whether a cipher suite fits the key of a certificate. Those of TLS 1.3 fit all keys.
func (s *state) hasSuiteFor(c *x509.Certificate) bool {
	return s.server.MaxVersion != tls.VersionTLS12 || len(s.server.CipherSuites) == 0 || slices.ContainsFunc(s.server.CipherSuites, func(id uint16) bool {
		return strings.Contains(tls.CipherSuiteName(id), "_RSA_") == (c.PublicKeyAlgorithm == x509.RSA)
	})
}
