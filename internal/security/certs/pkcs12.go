package certs

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"slices"
)

// These are the structures of PKCS12 (RFC 7292) that certificates lie in.
type (
	pfx struct {
		Version  int
		AuthSafe contentInfo
		MAC      asn1.RawValue `asn1:"optional"`
	}

	contentInfo struct {
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue `asn1:"tag:0,explicit,optional"`
	}

	encryptedData struct {
		Version int
		Content struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      []byte `asn1:"tag:0,optional"`
		}
	}

	safeBag struct {
		Type       asn1.ObjectIdentifier
		Value      asn1.RawValue  `asn1:"tag:0,explicit"`
		Attributes []bagAttribute `asn1:"set,optional"`
	}

	bagAttribute struct {
		Type  asn1.ObjectIdentifier
		Value asn1.RawValue `asn1:"set"`
	}

	certBag struct {
		Type asn1.ObjectIdentifier
		Data []byte `asn1:"tag:0,explicit"`
	}
)

var (
	oidData          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidEncryptedData = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 6}
	oidKeyBag        = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2} // of an encrypted key
	oidCertBag       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}

	// trustMarks are the attributes of certificates that Java trusts: that of trusted ones, and that of the certificate of a key.
	trustMarks = []asn1.ObjectIdentifier{{2, 16, 840, 1, 113894, 746875, 1, 1}, {1, 2, 840, 113549, 1, 9, 21}}
)

// bagsOfPKCS12 returns what lies in a store. It does not check whether the store was changed.
func bagsOfPKCS12(store []byte, password string) (all []safeBag, err error) {
	var p pfx
	var safe []byte
	var contents []contentInfo
	if err := unmarshal(store, &p); err != nil {
		return nil, err
	}
	if err := unmarshal(p.AuthSafe.Content.Bytes, &safe); err != nil {
		return nil, err
	}
	if err := unmarshal(safe, &contents); err != nil {
		return nil, err
	}
	for _, c := range contents {
		var data []byte
		var err error
		switch {
		case c.Type.Equal(oidData):
			err = unmarshal(c.Content.Bytes, &data)
		case c.Type.Equal(oidEncryptedData):
			var e encryptedData
			if err = unmarshal(c.Content.Bytes, &e); err == nil {
				data, err = decrypt(e.Content.Algorithm, e.Content.Data, password)
			}
		}
		if err != nil {
			return nil, err
		}
		var bags []safeBag
		if err := unmarshal(data, &bags); err != nil {
			return nil, err
		}
		all = append(all, bags...)
	}
	return all, nil
}

// trustedOfPKCS12 reads the certificates that Java trusts from a store that holds others, or keys, too.
func trustedOfPKCS12(store []byte, password string) ([]*x509.Certificate, error) {
	bags, err := bagsOfPKCS12(store, password)
	if err != nil {
		return nil, err
	}
	return certificatesOf(slices.DeleteFunc(bags, func(b safeBag) bool { return !slices.ContainsFunc(b.Attributes, marksTrust) }))
}

// keysOfPKCS12 reads all private keys and certificates of a store: Java takes one with several keys, and package pkcs12 does not.
func keysOfPKCS12(store []byte, password string) (keys []crypto.PrivateKey, certificates []*x509.Certificate, err error) {
	bags, err := bagsOfPKCS12(store, password)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range bags {
		if b.Type.Equal(oidKeyBag) {
			key, err := decryptKey(b.Value.Bytes, password)
			if err != nil {
				return nil, nil, err
			}
			keys = append(keys, key)
		}
	}
	certificates, err = certificatesOf(bags)
	return keys, certificates, err
}

func certificatesOf(bags []safeBag) (list []*x509.Certificate, err error) {
	for _, b := range bags {
		if !b.Type.Equal(oidCertBag) {
			continue
		}
		var bag certBag
		if err := unmarshal(b.Value.Bytes, &bag); err != nil {
			return nil, err
		}
		certificate, err := x509.ParseCertificate(bag.Data)
		if err != nil {
			return nil, err
		}
		list = append(list, certificate)
	}
	return list, nil
}

func marksTrust(a bagAttribute) bool {
	return slices.ContainsFunc(trustMarks, a.Type.Equal)
}

func unmarshal(der []byte, to any) error {
	rest, err := asn1.Unmarshal(der, to)
	if err == nil && len(rest) > 0 {
		err = errors.New("unexpected trailing data")
	}
	return err
}
