package kerberos

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/oiweiwei/gokrb5.fork/v9/asn1tools"
	"github.com/oiweiwei/gokrb5.fork/v9/crypto"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

func der(tag byte, content ...[]byte) []byte {
	body := slices.Concat(content...)
	return slices.Concat([]byte{tag}, asn1tools.MarshalLengthBytes(len(body)), body)
}

// numbered encodes a sequence whose fields are tagged with their positions. It omits those that are nil.
func numbered(fields ...[]byte) []byte {
	var tagged [][]byte
	for i, value := range fields {
		if value != nil {
			tagged = append(tagged, der(0xa0+byte(i), value))
		}
	}
	return der(0x30, tagged...)
}

func small(n int32) []byte { return der(2, []byte{byte(n)}) }

func encodedName(name string) []byte { return numbered(small(1), der(0x30, der(27, []byte(name)))) }

// The expected results are those of Kafka 4.4.
func TestDelegatedCredentials(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	type delegation struct {
		key        types.EncryptionKey
		credential [][]byte
		tickets    []byte
		version    int32
		excess     int // of the announced length
		trailer    []byte
		recipient  []byte
	}
	for name, tt := range map[string]struct {
		accepted bool
		change   func(*attempt, *delegation)
	}{
		"session key":          {true, func(*attempt, *delegation) {}},
		"subkey":               {true, func(a *attempt, d *delegation) { d.key = a.proof.SubKey }},
		"unencrypted":          {true, func(_ *attempt, d *delegation) { d.key = types.EncryptionKey{} }},
		"another key":          {false, func(_ *attempt, d *delegation) { d.key = newKey(aes256) }},
		"no ticket":            {false, func(_ *attempt, d *delegation) { d.tickets = nil }},
		"no client":            {false, func(_ *attempt, d *delegation) { d.credential[2] = nil }},
		"an empty name":        {false, func(_ *attempt, d *delegation) { d.credential[2] = encodedName("") }},
		"a slash in the realm": {false, func(_ *attempt, d *delegation) { d.credential[8] = der(27, []byte("A/B")) }},
		"an old ticket":        {false, func(_ *attempt, d *delegation) { d.tickets = bytes.Replace(d.tickets, small(5), small(4), 1) }},
		"no end time":          {false, func(_ *attempt, d *delegation) { d.credential[6] = nil }},
		"a time zone":          {false, func(_ *attempt, d *delegation) { d.credential[6] = der(24, []byte("20400101000000+2400")) }},
		"a recipient":          {false, func(_ *attempt, d *delegation) { d.recipient = numbered(small(2), der(4, []byte{127, 0, 0, 1})) }},
		"Kerberos 4":           {false, func(_ *attempt, d *delegation) { d.version = 4 }},
		"a wrong length":       {false, func(_ *attempt, d *delegation) { d.excess = 1 }},
		"trailing data":        {false, func(_ *attempt, d *delegation) { d.excess, d.trailer = 1, []byte{0} }},
	} {
		a := f.attempt(alice)
		a.proof.SubKey = newKey(aes256)
		sealedTicket := f.sealTicket(a)
		tickets, err := sealedTicket.Marshal()
		check(t, err)
		d := delegation{key: a.ticket.Key, tickets: tickets, version: 5, credential: [][]byte{
			0: numbered(small(aes256), der(4, a.ticket.Key.KeyValue)), 1: der(27, []byte(realm)), 2: encodedName("alice"),
			6: der(24, []byte("20400101000000Z")), 8: der(27, []byte(realm)), 9: encodedName("krbtgt"),
		}}
		tt.change(a, &d)
		sealed := types.EncryptedData{Cipher: der(0x7d, numbered(der(0x30, numbered(d.credential...)), nil, nil, nil, nil, d.recipient))}
		if d.key.KeyType != 0 {
			sealed, err = crypto.GetEncryptedData(sealed.Cipher, d.key, keyusage.KRB_CRED_ENCPART, 0)
			check(t, err)
		}
		encrypted := numbered(small(sealed.EType), nil, der(4, sealed.Cipher))
		encoded := der(0x76, numbered(small(d.version), small(22), der(0x30, d.tickets), encrypted))
		a.proof.Cksum = flagDelegate.checksum()
		header := binary.LittleEndian.AppendUint16([]byte{1, 0}, uint16(len(encoded)+d.excess))
		a.proof.Cksum.Checksum = slices.Concat(a.proof.Cksum.Checksum, header, encoded, d.trailer)
		if user, err := f.run(a); tt.accepted && user != "alice" || !tt.accepted && err != errDelegation {
			t.Errorf("%s: user %q, error %v", name, user, err)
		}
	}

	a := f.attempt(alice)
	a.proof.Cksum = flagDelegate.checksum()
	_, err := f.run(a)
	wantError(t, err, "delegated credentials are malformed")
}

func TestMalformedAuthenticators(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	for name, tt := range map[string]struct {
		field    int
		value    []byte
		accepted bool
	}{
		"a sequence number":         {7, small(0), true},
		"a sequence number as text": {7, der(4, []byte("x")), false},
		"a realm in UTF8String":     {1, der(12, []byte(realm)), false},
		"an empty subkey":           {6, numbered(small(aes256), der(4)), false},
		"an unknown field":          {9, small(1), false},
	} {
		a := f.attempt(alice)
		checksum := numbered(der(2, []byte{0, 0x80, 3}), der(4, a.proof.Cksum.Checksum))
		now := der(24, []byte(a.proof.CTime.Format("20060102150405Z")))
		fields := [][]byte{small(5), der(27, []byte(realm)), encodedName("alice"), checksum, small(0), now, 9: nil}
		fields[tt.field] = tt.value
		sealed, err := crypto.GetEncryptedData(der(0x62, numbered(fields...)), a.ticket.Key, keyusage.AP_REQ_AUTHENTICATOR, 0)
		check(t, err)
		a.tamper = func(r *messages.APReq) { r.EncryptedAuthenticator = sealed }
		if _, _, err := f.Begin().Step(f.firstToken(a)); (err == nil) != tt.accepted {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}

func TestMalformedRequests(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	token := f.firstToken(f.attempt(alice))
	for _, malformed := range [][]byte{
		slices.Concat([]byte{0x40}, token[1:]),
		bytes.Replace(token, der(27, []byte(realm)), der(22, []byte(realm)), 1),
	} {
		_, _, err := f.Begin().Step(malformed)
		wantError(t, err, "malformed GSSAPI token")
	}
}
