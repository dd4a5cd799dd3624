package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/security/certs/authority"
)

// intermediates returns the certificates that a pair presents after its leaf. It omits the root, and everything from
// the first CA whose key is in the trust store, because a peer uses its own copies of those.
func (s *state) intermediates(pair tls.Certificate) (list []*x509.Certificate) {
	for _, der := range pair.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil || authority.SelfSigned(c) || s.trustsKeyOf(c) {
			break
		}
		list = append(list, c)
	}
	return list
}

func (s *state) trustsKeyOf(c *x509.Certificate) bool {
	return slices.ContainsFunc(s.trusted, func(ca *x509.Certificate) bool {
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
