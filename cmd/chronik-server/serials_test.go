package main

import (
	"bytes"
	"crypto/x509"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// Trust stores of systems and of companies have authorities with a negative serial number. One of them must not make the others useless.
func TestNegativeSerialNumbersAreRead(t *testing.T) {
	leaf := certstest.New(t, "ca").Server("node").Pair(t).Leaf
	number := leaf.SerialNumber.Bytes()
	first := bytes.Index(leaf.Raw, number)
	if number[0]&0x80 != 0 { // a zero stands before it
		first--
	}
	der := bytes.Clone(leaf.Raw)
	der[first] = 0x80
	if c, err := x509.ParseCertificate(der); err != nil || c.SerialNumber.Sign() >= 0 {
		t.Error(err)
	}
}
