package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
)

// keywords are the attributes that RFC 2253 has names for. Java writes others by their OID.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// texts are the ASN.1 types that Java writes as text: UTF8String, PrintableString, T61String, IA5String, GeneralString, UniversalString, BMPString.
var texts = []int{12, 19, 20, 22, 27, 28, 30}

type (
	attribute struct {
		Type  asn1.ObjectIdentifier
		Value asn1.RawValue
	}
	attributeSET []attribute
)

// Subject returns the subject of a certificate as Java's X500Principal.getName writes it: the last part first. Kafka's ACLs and mapping rules
// are written for that form.
func Subject(c *x509.Certificate) (string, error) {
	var parts []attributeSET
	if err := unmarshal(c.RawSubject, &parts); err != nil {
		return "", err
	}
	var names []string
	for _, part := range parts {
		var all []string
		for _, a := range part {
			all = append(all, a.String())
		}
		names = append(names, strings.Join(all, "+"))
	}
	slices.Reverse(names)
	return strings.Join(names, ","), nil
}

func (a attribute) String() string {
	name, known := keywords[a.Type.String()]
	if !known || a.Value.Class != asn1.ClassUniversal || !slices.Contains(texts, a.Value.Tag) {
		if !known {
			name = a.Type.String()
		}
		return name + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	var b strings.Builder
	for _, r := range string(a.Value.Bytes) {
		switch {
		case r == 0:
			b.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, r):
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return name + "=" + escapeEnds(b.String())
}

// escapeEnds puts a backslash before each space at the beginning and at the end.
func escapeEnds(text string) string {
	const space = " \r"
	left := strings.TrimLeft(text, space)
	kept := strings.TrimRight(left, space)
	var b strings.Builder
	escape := func(s string) {
		for _, r := range s {
			b.WriteByte('\\')
			b.WriteRune(r)
		}
	}
	escape(text[:len(text)-len(left)])
	b.WriteString(kept)
	escape(left[len(kept):])
	return b.String()
}
