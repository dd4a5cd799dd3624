package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// value is an attribute of a subject: the last two numbers of its OID below 2.5.4, or the whole, and its ASN.1 type.
func value(oid string, tag int, text string) attribute {
	var id asn1.ObjectIdentifier
	for part := range strings.SplitSeq(oid, ".") {
		n, _ := strconv.Atoi(part)
		id = append(id, n)
	}
	return attribute{id, asn1.RawValue{Tag: tag, Bytes: []byte(text)}}
}

// subjects are 50 subjects as tools and people make them.
func subjects() (list []string) {
	const cn, c, l, st, street, o, ou = "2.5.4.3", "2.5.4.6", "2.5.4.7", "2.5.4.8", "2.5.4.9", "2.5.4.10", "2.5.4.11"
	const email, dc, uid = "1.2.840.113549.1.9.1", "0.9.2342.19200300.100.1.25", "0.9.2342.19200300.100.1.1"
	const utf8, printable, t61, ia5, bmp, numeric = 12, 19, 20, 22, 30, 18
	add := func(parts ...attributeSET) {
		der, err := asn1.Marshal(parts)
		if err != nil {
			panic(err)
		}
		list = append(list, hex.EncodeToString(der))
	}
	one := func(a ...attribute) (parts []attributeSET) {
		for _, x := range a {
			parts = append(parts, attributeSET{x})
		}
		return parts
	}
	add()
	add(one(value(cn, utf8, "node"))...)
	add(one(value(c, printable, "DE"), value(st, utf8, "Bayern"), value(l, utf8, "München"), value(o, utf8, "Chronik"), value(ou, utf8, "ServiceUsers"), value(cn, utf8, "producer"))...)
	add(one(value(dc, ia5, "org"), value(dc, ia5, "example"), value(uid, utf8, "ada"), value(cn, utf8, "Ada Lovelace"))...)
	add(one(value(cn, utf8, "mail"), value(email, ia5, "ada@example.org"))...)
	add(attributeSET{value(cn, utf8, "both"), value(uid, utf8, "7")}, attributeSET{value(o, utf8, "x")})
	add(one(value(street, utf8, "1, Main Street"), value("2.5.4.17", printable, "12345"), value("2.5.4.12", utf8, "Dr."), value("2.5.4.5", printable, "0815"))...)
	add(one(value("2.5.4.4", utf8, "Lovelace"), value("2.5.4.42", utf8, "Ada"), value("2.5.4.46", printable, "q"), value("1.2.3.4", utf8, "own"))...)
	for _, text := range []string{
		"a,b", "a+b", `a"b`, `a\b`, "a<b>c", "a;b", "a=b", "a#b", "#a", " a", "a ", "  a  ", " ", "", "a/b", "a\nb", "a\tb", "a\rb", "\ra\r", "a\x00b", "Ünïcödé", "名前", "😀", "$1", "a:b", "User:x",
		"Weiß", "UPPER", "host.example.com", "*.example.com", "a'b(c)d", "a@b", "a_b-c", "a%b&c", "a|b", "a{b}c[d]",
	} {
		add(one(value(o, utf8, "Org"), value(cn, utf8, text))...)
	}
	for _, tag := range []int{printable, ia5, numeric} {
		add(one(value(cn, tag, "42"))...)
	}
	add(one(value(cn, t61, "M\xfcnchen"))...)
	add(one(value(cn, bmp, "\x00a\x00b"))...)
	add(one(value(ou, utf8, "A"), value(ou, utf8, "B"), value(cn, utf8, "deep"))...)
	return list
}

var mappingRules = []string{
	"DEFAULT",
	"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/",
	"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,DEFAULT",
	"RULE:^CN=(.*?)(,.*)?$/$1/L",
	"RULE:^CN=(.*?)(,.*)?$/$1/U",
	"RULE:^CN=([^,]*).*/$1@example.com/",
	"RULE:.*/fixed/",
	"RULE:.+/fixed/",
	"RULE:(.*)/$1-x/",
	"RULE:CN=(.*)/$1/",
	"RULE:^.*UID=(\\w+).*$/$1/, RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L, DEFAULT",
	"RULE:^CN=(.*),O=(.*)$/$2\\/$1/",
	"RULE:^CN=(.*),O=(.*)$/$3 $1/",
	"RULE:^CN=(.*),O=(.*)$/$11/",
	"RULE:^CN=(.*),O=(.*)$/$0/",
	"RULE:[^=]*=(.*)/$1/",
	"RULE:x*/y/, DEFAULT",
	"RULE:(CN|O)=([^,]*),?/<$2>/, RULE:(?:(CN|O)=([^,]*),?)+/<$2>/",
	"RULE:^CN=a\\/b.*$/slash/, RULE:^CN=a.*$/a/",
	"RULE:^((?i)cn)=(.{1,3}).*$/$2/U",
}

// TestNamesAreKafkas compares names and mapped users with testdata/principals.txt, which Principals.java has recorded from Kafka 4.3.1.
// TEST_KAFKA_CLIENTS=kafka-clients.jar records them anew.
func TestNamesAreKafkas(t *testing.T) {
	const golden = "testdata/principals.txt"
	if jar := os.Getenv("TEST_KAFKA_CLIENTS"); jar != "" {
		cmd := exec.Command("java", "-cp", jar, "testdata/Principals.java")
		cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Join(subjects(), "\n")+"\n\n"+strings.Join(mappingRules, "\n")+"\n"), os.Stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(golden, out, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	recorded, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	named, mapped, _ := strings.Cut(string(recorded), "\n\n")
	var names []string
	for line := range strings.Lines(named) {
		der, quoted, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		raw, err := hex.DecodeString(der)
		if err != nil {
			t.Fatal(err)
		}
		want, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("%s: %v", quoted, err)
		}
		got, err := Subject(&x509.Certificate{RawSubject: raw})
		if err != nil || got != want {
			t.Errorf("%q (%v), want %q", got, err, want)
		}
		names = append(names, want)
	}
	checked := 0
	for line := range strings.Lines(mapped) {
		parts := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		rules, err := ParseRules(parts[0])
		if err != nil {
			t.Fatal(err)
		}
		i, _ := strconv.Atoi(parts[1])
		got, err := rules.Name(names[i])
		switch want, unquoted := strconv.Unquote(parts[2]); {
		case parts[2] == "none" && !errors.Is(err, ErrNoRule):
			t.Errorf("%s maps %q to %q, want none", parts[0], names[i], got)
		case parts[2] != "none" && (err != nil || unquoted != nil || got != want):
			t.Errorf("%s maps %q to %q (%v), want %q", parts[0], names[i], got, err, want)
		}
		checked++
	}
	if len(names) < 50 || checked < 1000 {
		t.Errorf("%d subjects and %d mapped ones are compared", len(names), checked)
	}
}
