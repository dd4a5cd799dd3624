package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/hex"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// The vectors of RFC 2268 whose effective key length is the length of the key.
func TestRC2(t *testing.T) {
	for _, v := range [][3]string{
		{"ffffffffffffffff", "ffffffffffffffff", "278b27e42e2f0d49"},
		{"3000000000000000", "1000000000000001", "30649edf9be7d2c2"},
		{"88bca90e90875a7f0f79c384627bafb2", "0000000000000000", "2269552ab0f85ca6"},
	} {
		key, _ := hex.DecodeString(v[0])
		block, _ := hex.DecodeString(v[2])
		c, err := newRC2(key)
		if err != nil {
			t.Fatal(err)
		}
		c.Decrypt(block, block)
		if got := hex.EncodeToString(block); got != v[1] {
			t.Errorf("key %s: got %s, want %s", v[0], got, v[1])
		}
	}
}

// Each store has a random salt and therefore a new 40-bit key, so the stores together use the whole permutation.
func TestRC2AgreesWithPackagePKCS12(t *testing.T) {
	want := certstest.New(t, "ca").Server("node").Pair(t).Leaf
	for range 20 {
		store, err := pkcs12.LegacyRC2.WithIterations(1).EncodeTrustStore([]*x509.Certificate{want}, "changeit")
		if err != nil {
			t.Fatal(err)
		}
		got, err := trustedOfPKCS12(store, "changeit")
		if err != nil || len(got) != 1 || !bytes.Equal(got[0].Raw, want.Raw) {
			t.Fatalf("got %d certificates, %v", len(got), err)
		}
	}
}
