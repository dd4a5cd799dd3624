package certs

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
)

// unsupportedAlgorithms names common key algorithms that Go's TLS does not support, by OID.
var unsupportedAlgorithms = map[string]string{"1.2.840.113549.1.1.10": "RSA-PSS", "1.3.101.113": "Ed448", "1.2.840.10040.4.1": "DSA"}

// UnsupportedAlgorithm names the algorithm of a certificate's key that is not RSA, ECDSA or Ed25519.
func UnsupportedAlgorithm(c *x509.Certificate) string {
	var info struct{ Algorithm pkix.AlgorithmIdentifier }
	if _, err := asn1.Unmarshal(c.RawSubjectPublicKeyInfo, &info); err != nil {
		return "unknown"
	}
	oid := info.Algorithm.Algorithm.String()
	return cmp.Or(unsupportedAlgorithms[oid], oid)
}

// unsupportedKey explains an error that a private key's algorithm has caused, and otherwise returns nil. It matches the text,
// because neither crypto/x509 nor the PKCS12 library has a type for this error.
func unsupportedKey(property string, err error) error {
	_, oid, found := strings.Cut(err.Error(), "private key with unknown algorithm: ")
	if !found {
		return nil
	}
	return &Error{
		property, "the private key has the unsupported algorithm " + cmp.Or(unsupportedAlgorithms[oid], oid),
		"issue a certificate for a plain RSA, ECDSA or Ed25519 key",
	}
}
