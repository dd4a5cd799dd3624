package command

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
)

// handshakeError says why no TLS connection to an address comes about.
func (c *Client) handshakeError(ctx context.Context, seed string, err error) error {
	if told := certificateError(seed, err); told != nil {
		return refusal{told}
	}
	var alert *net.OpError
	refused := errors.As(err, &alert) && alert.Op == "remote error" // an alert of TLS
	if !refused && ctx.Err() == nil && c.speaksPlaintext(ctx, seed) {
		instead := "PLAINTEXT"
		if len(c.security.Logins) > 0 {
			instead = "SASL_PLAINTEXT"
		}
		return refusef("%s does not use TLS; specify a TLS port with -b, or set -X security.protocol=%s", seed, instead)
	}
	if aboutOurs(err) {
		return c.certificateRefused(seed)
	}
	return fmt.Errorf("the TLS handshake with %s failed: %w", seed, client.Cause(err))
}

// certificateError says what is wrong with the certificate of a node, nil if nothing is.
func certificateError(at string, err error) error {
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &unknown):
		issuer := ""
		if unknown.Cert != nil {
			issuer = fmt.Sprintf(" (%s)", unknown.Cert.Issuer)
		}
		return fmt.Errorf("the certificate of %s was issued by an untrusted CA%s; specify the CA certificate with -X ssl.ca.location=FILE", at, issuer)
	case errors.As(err, &name):
		names := name.Certificate.DNSNames
		for _, ip := range name.Certificate.IPAddresses {
			names = append(names, ip.String())
		}
		if len(names) == 0 {
			return fmt.Errorf("the certificate of %s contains no host name; reissue it with subject alternative names", at)
		}
		return fmt.Errorf("the certificate of %s is not valid for %s, only for %s; connect with one of those names, or reissue the certificate", at, name.Host, strings.Join(names, ", "))
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("the certificate of %s has expired or is not yet valid: its validity period is %s to %s", at, invalid.Cert.NotBefore.Format("2006-01-02"), invalid.Cert.NotAfter.Format("2006-01-02"))
	case errors.As(err, &invalid):
		return fmt.Errorf("the certificate of %s is invalid: %w", at, invalid)
	}
	return nil
}

// aboutOurs reports whether the other side has refused the certificate of this client, or misses one. With TLS 1.3 it says so after the handshake.
func aboutOurs(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate")
}

func (c *Client) certificateRefused(seed string) error {
	if len(c.security.TLS.Certificates) > 0 {
		return refusef("%s rejected the client certificate; it must be unexpired and issued by a CA that the node trusts, without a SHA-1 signature", seed)
	}
	return refusef("%s requires a client certificate; set -X ssl.keystore.location=FILE, or -X ssl.certificate.location=FILE and -X ssl.key.location=FILE", seed)
}
