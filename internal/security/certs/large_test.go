package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"slices"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// Stores of the largest size take a fixed amount of memory, whether they are full of certificates or of the smallest parts that their format has.
func TestLargestStores(t *testing.T) {
	if testing.Short() {
		t.Skip("reads megabytes twenty times")
	}
	ca := certstest.New(t, "authority")
	block, _ := pem.Decode(ca.PEM)
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	const nothingButBags = "PKCS12, empty bags"
	filled := func(part []byte) []byte { return bytes.Repeat(part, MaxStore/len(part)) }
	many, err := pkcs12.Passwordless.EncodeTrustStore(slices.Repeat([]*x509.Certificate{cert}, MaxStore/(len(cert.Raw)+200)), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name  string
		store []byte
		good  bool // as a trust store
	}{
		{"PEM", filled(ca.PEM), true},
		{"PEM, indented", filled(append([]byte(" "), ca.PEM...)), true},
		{"PEM, empty blocks", filled([]byte("-----BEGIN A-----\n-----END A-----\n")), false},
		{"PEM, markers in one line", filled([]byte(" -----BEGIN A-----")), false},
		{"PEM, headers", slices.Concat([]byte("-----BEGIN A-----\n"), filled([]byte("a:\n"))[100:], []byte("-----END A-----\n")), false},
		{"PEM, keys", filled(ca.Server("node").Key), false},
		{"PKCS12", many, true},
		{nothingButBags, emptyBags(t), false},
		{"JKS", jksOf(MaxStore/(len(cert.Raw)+40), cert.Raw), true},
		{"JKS, empty certificates", jksOf(MaxStore/32, nil), false},
	} {
		most := uint64(mostMemory)
		if c.name == nothingButBags {
			most *= 4 // package asn1 makes several structures of each bag, and the store is tried in two ways
		}
		for what, read := range map[string]func([]byte) error{
			"key store":   func(store []byte) error { _, err := readKeys(store, &Settings{}); return err },
			"trust store": func(store []byte) error { _, err := readTrusted(store, &Settings{}); return err },
		} {
			used := alloctest.Bytes(func() { err = read(asWritten(c.store)) })
			if used > most || len(c.store) < MaxStore/2 || c.good && what == "trust store" && err != nil {
				t.Errorf("%s as a %s: %d KiB take %d MiB: %v", c.name, what, len(c.store)>>10, used>>20, err)
			}
		}
	}
	if _, err := Entries(append(filled(ca.PEM), ca.PEM...), ""); err == nil {
		t.Error("a larger store is listed")
	}
}

// jksOf returns a JKS store that has a certificate n times, with 31 bytes beside each.
func jksOf(n int, cert []byte) []byte {
	entry := func(i int) []byte {
		b := fmt.Appendf(nil, "\x00\x00\x00\x02\x00\x06%06x\x00\x00\x00\x00\x00\x00\x00\x00\x00\x05X.509", i) // trusted, an alias, a time, the type
		return append(binary.BigEndian.AppendUint32(b, uint32(len(cert))), cert...)
	}
	store := binary.BigEndian.AppendUint32([]byte("\xfe\xed\xfe\xed\x00\x00\x00\x02"), uint32(n))
	for i := range n {
		store = append(store, entry(i)...)
	}
	return append(store, make([]byte, 20)...) // the digest, which is not checked without a password
}

// emptyBags returns a PKCS12 store of nearly MaxStore bytes without a password, whose bags hold nothing.
func emptyBags(t *testing.T) []byte {
	marshal := func(v any) []byte {
		der, err := asn1.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	type content struct {
		Type  asn1.ObjectIdentifier
		Value []byte `asn1:"tag:0,explicit"`
	}
	data := asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	bag := marshal(content{asn1.ObjectIdentifier{1, 2}, nil})
	bags := marshal(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: bytes.Repeat(bag, (MaxStore-100)/len(bag))})
	return marshal(struct {
		Version int
		Safe    content
	}{3, content{data, marshal([]content{{data, bags}})}})
}
