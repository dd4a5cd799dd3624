package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"regexp"
	"strings"
)

// marker is the first or the last line of a block.
var marker = regexp.MustCompile(`-----(?:BEGIN|END) [A-Z0-9 ]+-----`)

// commentedOut matches the start of a block whose lines are comments. Kafka ignores such a block.
var commentedOut = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]+-----\s*#`)

// joinedBlocks matches a certificate that begins in the line in which another one ends.
var joinedBlocks = regexp.MustCompile(`-END [A-Z0-9 ]*CERTIFICATE-[^\r\n]*-BEGIN [A-Z0-9 ]*CERTIFICATE-`)

var lineEndings = strings.NewReplacer(`\r\n`, "\n", `\n`, "\n", "\r\n", "\n", "\r", "\n")

// inLines puts each marker of a text into a line of its own: in a property, lines may be joined by spaces, and ends of lines may be written as \n.
func inLines(text string) []byte {
	return []byte(marker.ReplaceAllString(lineEndings.Replace(text), "\n$0\n"))
}

// pemCertificates reads the certificates of a text in PEM.
func pemCertificates(text []byte, property string) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			break
		}
		text = rest
		if block.Type != "CERTIFICATE" && block.Type != "TRUSTED CERTIFICATE" && block.Type != "X509 CERTIFICATE" {
			continue
		}
		der := block.Bytes
		var first asn1.RawValue
		if _, err := asn1.Unmarshal(der, &first); err == nil {
			der = first.FullBytes // openssl writes behind a TRUSTED CERTIFICATE what it is trusted for
		}
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, &Error{property, "contains an invalid certificate: " + err.Error(), ""}
		}
		list = append(list, c)
	}
	if bytes.Contains(commentedOut.ReplaceAll(text, nil), []byte("-----BEGIN ")) {
		return nil, &Error{property, "is truncated: the last PEM block has no END line", "copy or generate the file again"}
	}
	return list, nil
}

// readPEMKeys reads a private key and its certificates, in any order.
func readPEMKeys(text []byte, property, password string) ([]tls.Certificate, error) {
	certificates, err := pemCertificates(text, property)
	if err != nil {
		return nil, err
	}
	var key crypto.PrivateKey
	var read []byte
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			break
		}
		text = rest
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		if bytes.Equal(block.Bytes, read) { // a file with both was given as the one for the key, and as the one for certificates
			continue
		}
		if key != nil {
			return nil, &Error{property, "contains more than one private key", "keep only one"}
		}
		read = block.Bytes
		if key, err = pemKey(block, password); err != nil {
			return nil, keyError(property, err)
		}
	}
	if key == nil {
		return nil, &Error{property, "contains no private key", "add a PEM block of type PRIVATE KEY or ENCRYPTED PRIVATE KEY"}
	}
	return pairOf(key, certificates, property)
}

var errOldEncryption = errors.New("the private key uses legacy OpenSSL PEM encryption")

// keyError names the property to mend for an error of pemKey.
func keyError(property string, err error) error {
	switch {
	case errors.Is(err, ErrPassword):
		return &Error{"ssl.key.password", "cannot decrypt the private key", "use the password that the key was encrypted with"}
	case errors.Is(err, errOldEncryption):
		return &Error{property, err.Error(), "convert it with openssl pkcs8 -topk8"}
	}
	return cmp.Or[error](unsupportedKey(property, err), &Error{property, "cannot parse the private key: " + err.Error(), ""})
}

func pemKey(block *pem.Block, password string) (crypto.PrivateKey, error) {
	switch block.Type {
	case "ENCRYPTED PRIVATE KEY":
		return decryptKey(block.Bytes, password)
	case "RSA PRIVATE KEY", "EC PRIVATE KEY":
		if block.Headers["DEK-Info"] != "" {
			return nil, errOldEncryption
		}
		if block.Type == "EC PRIVATE KEY" {
			return x509.ParseECPrivateKey(block.Bytes)
		}
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	}
	return x509.ParsePKCS8PrivateKey(block.Bytes)
}

// pairOf finds the certificate of a key, and orders the others as a chain behind it.
func pairOf(key crypto.PrivateKey, certificates []*x509.Certificate, property string) ([]tls.Certificate, error) {
	if _, ok := key.(crypto.Signer); !ok {
		return nil, &Error{property, "the private key cannot create signatures, which TLS requires", "use an RSA, ECDSA or Ed25519 key"}
	}
	var leaf *x509.Certificate
	for _, c := range certificates {
		if leaf == nil && belongs(key, c) {
			leaf = c
		}
	}
	if leaf == nil {
		return nil, &Error{property, "no certificate matches the private key", "add the certificate that was issued for the key"}
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: leaf}
	for c := leaf; c != nil; c = issuerOf(c, certificates) {
		pair.Certificate = append(pair.Certificate, c.Raw)
		if len(pair.Certificate) > len(certificates) {
			break // they have issued each other
		}
	}
	return []tls.Certificate{pair}, nil
}

// pairsOf is pairOf for each of several keys.
func pairsOf(keys []crypto.PrivateKey, certificates []*x509.Certificate, property string) (pairs []tls.Certificate, err error) {
	for _, key := range keys {
		pair, err := pairOf(key, certificates, property)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair...)
	}
	return pairs, nil
}

// belongs reports whether a certificate was issued for a key.
func belongs(key crypto.PrivateKey, c *x509.Certificate) bool {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return false
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}

// issuerOf returns the certificate that has signed c, nil if it is not among them or is c itself.
func issuerOf(c *x509.Certificate, among []*x509.Certificate) *x509.Certificate {
	if bytes.Equal(c.RawIssuer, c.RawSubject) {
		return nil
	}
	for _, i := range among {
		if bytes.Equal(i.RawSubject, c.RawIssuer) && i.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil {
			return i
		}
	}
	return nil
}
