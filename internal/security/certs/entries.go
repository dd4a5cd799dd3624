package certs

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// Entry is a certificate in a store.
type Entry struct {
	Certificate *x509.Certificate
	Key         bool // its private key is there too
}

// Entries lists the certificates of a key store or trust store. Private keys are not opened, so their passwords are not needed.
func Entries(store []byte, password string) ([]Entry, error) {
	if len(store) > MaxStore {
		return nil, fmt.Errorf("larger than %d MiB, the limit for key stores", MaxStore>>20)
	}
	var list []Entry
	var err error
	store = asWritten(store)
	switch f := formatOf(store); f {
	case formatPEM:
		list, err = pemEntries(store)
	case formatPKCS12:
		list, err = pkcs12Entries(store, password)
	case formatJKS:
		list, err = jksEntries(store, password)
	default:
		err = unreadable(f, "", store)
	}
	var e *Error
	if errors.As(err, &e) { // it is about the file alone, for no property names it
		err = errors.New(strings.TrimPrefix(e.Error(), e.Property+": "))
	}
	return list, err
}

func pemEntries(store []byte) ([]Entry, error) {
	certificates, err := pemCertificates(store, "")
	if err != nil {
		return nil, err
	}
	list := entries(certificates)
	for block, rest := pem.Decode(store); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		encrypted := block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != ""
		var key crypto.PrivateKey
		if !encrypted {
			if key, err = pemKey(block, ""); err != nil {
				return nil, keyError("", err)
			}
		}
		for i, e := range list {
			// Whose an encrypted key is shows when it is opened. Until then it is that of the one that is no authority.
			list[i].Key = e.Key || encrypted && !e.Certificate.IsCA || !encrypted && belongs(key, e.Certificate)
		}
	}
	return list, nil
}

func entries(certificates []*x509.Certificate) []Entry {
	list := make([]Entry, len(certificates))
	for i, c := range certificates {
		list[i].Certificate = c
	}
	return list
}

func pkcs12Entries(store []byte, password string) ([]Entry, error) {
	if _, first, others, err := pkcs12.DecodeChain(store, password); err == nil {
		list := entries(append([]*x509.Certificate{first}, others...))
		list[0].Key = true
		return list, nil
	} else if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return nil, ErrPassword
	}
	if keys, certificates, err := keysOfPKCS12(store, password); err == nil && len(keys) > 0 {
		list := entries(certificates)
		for i, e := range list {
			list[i].Key = slices.ContainsFunc(keys, func(key crypto.PrivateKey) bool { return belongs(key, e.Certificate) })
		}
		return list, nil
	}
	trusted, err := readTrusted(store, &Settings{TrustStorePassword: password})
	return entries(trusted), err
}

func jksEntries(store []byte, password string) ([]Entry, error) {
	const ofPassword = "password"
	ks, err := openJKS(store, "", ofPassword, password)
	var e *Error
	if errors.As(err, &e) && e.Property == ofPassword {
		return nil, ErrPassword
	}
	if err != nil {
		return nil, err
	}
	var list []Entry
	for _, alias := range ks.Aliases() {
		chain, err := ks.GetPrivateKeyEntryCertificateChain(alias)
		key := err == nil
		if e, err := ks.GetTrustedCertificateEntry(alias); err == nil {
			chain = append(chain, e.Certificate)
		}
		certificates, err := jksCertificates(chain, "")
		if err != nil {
			return nil, err
		}
		more := entries(certificates)
		if key && len(more) > 0 {
			more[0].Key = true
		}
		list = append(list, more...)
	}
	return list, nil
}

// ReadPEM reads a private key with its certificates, those of its authorities behind it. An error begins with place.
func ReadPEM(text []byte, place string) (tls.Certificate, error) {
	pairs, err := readPEMKeys(text, place, "")
	if e := (*Error)(nil); errors.As(err, &e) && e.Property == "ssl.key.password" {
		err = &Error{place, "encrypted private keys are not supported here", "decrypt it temporarily with openssl pkey"}
	}
	if err != nil {
		return tls.Certificate{}, err
	}
	return pairs[0], nil
}
