package kerberos

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/etypeID"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/flags"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// rotate moves the last 12 bytes behind the header, and counts more than a full turn.
func rotate(token []byte) []byte {
	header, body := token[:16], token[16:]
	binary.BigEndian.PutUint16(header[6:], uint16(12+len(body)))
	return slices.Concat(header, body[len(body)-12:], body[:len(body)-12])
}

func TestClientsAreAccepted(t *testing.T) {
	for client, adapt := range map[string]func(*attempt){
		"Java": func(a *attempt) {
			a.proof.SubKey = newKey(a.ticket.Key.KeyType)
			a.choice += "Alice@" + realm
		},
		"librdkafka": func(a *attempt) {
			a.proof.SubKey, a.proof.Cusec = newKey(a.ticket.Key.KeyType), 123456
			a.proof.Cksum = (flagMutual | flagSequence).checksum()
		},
		"franz-go":                 func(a *attempt) { a.proof.Cksum, a.offset = flagIntegrity.checksum(), 9 },
		"kafka-python":             func(a *attempt) { a.choice += "kafka@b1" },
		"kafka-python with a name": func(a *attempt) { a.choice += "kafka/b1@" + realm },
		"Windows": func(a *attempt) {
			a.encoded, a.proof.SeqNumber = rotate, -5
			a.choice += "EXAMPLE\\asmith\x00"
		},
		"a slow clock": func(a *attempt) { a.proof.CTime = a.proof.CTime.Add(-299 * time.Second) },
		"a short name": func(a *attempt) { a.choice += "alice" },
	} {
		for _, enctype := range supported {
			t.Run(client+"/"+enctype.names[0], func(t *testing.T) {
				f := newFixture(t, newEntry(broker, 1, enctype.id))
				a := f.attempt(alice)
				adapt(a)
				f.wantUser(a, "alice")
			})
		}
	}
}

func TestRejections(t *testing.T) {
	other := newEntry(principal{[]string{"HTTP", "b1"}, realm}, 2, aes256)
	weak := newEntry(broker, 2, etypeID.RC4_HMAC)
	f := newFixture(t, newEntry(broker, 2, aes256), other, weak)
	as := func(p principal) func(*attempt) { return func(a *attempt) { *a = *f.attempt(p) } }
	tamper := func(change func(*messages.APReq)) func(*attempt) { return func(a *attempt) { a.tamper = change } }
	for _, tt := range []struct {
		want   string
		retry  bool
		change func(*attempt)
	}{
		{"ticket expired", false, func(a *attempt) { a.ticket.EndTime = a.ticket.StartTime.Add(-301 * time.Second) }},
		{"not valid yet", true, func(a *attempt) { a.ticket.StartTime = a.ticket.StartTime.Add(302 * time.Second) }},
		{"not valid yet", true, func(a *attempt) { types.SetFlag(&a.ticket.Flags, flags.Invalid) }},
		{"clock skew", false, func(a *attempt) { a.proof.CTime = a.proof.CTime.Add(-301 * time.Second) }},
		{"clock skew", false, func(a *attempt) { a.proof.CTime = a.proof.CTime.Add(302 * time.Second) }},
		{`for the service "HTTP/b1@EXAMPLE.COM"`, false, func(a *attempt) { a.entry = other }},
		{"for the service", false, tamper(func(r *messages.APReq) { r.Ticket.SName.NameString = nil })},
		{"for the service", false, tamper(func(r *messages.APReq) { r.Ticket.Realm = "example.com" })},
		{"ticket cannot be decrypted", false, func(a *attempt) { a.entry.Key = other.Key }},
		{"ticket cannot be decrypted", false, tamper(func(r *messages.APReq) { r.Ticket.EncPart.Cipher[40] ^= 1 })},
		{"ticket cannot be decrypted", false, tamper(func(r *messages.APReq) { r.Ticket.EncPart.Cipher = []byte{1} })},
		{"no aes256-cts-hmac-sha1-96 key with version 1; the ticket is older", false, func(a *attempt) { a.entry = newEntry(broker, 1, aes256) }},
		{"no aes256-cts-hmac-sha1-96 key with version 3; export", true, func(a *attempt) { a.entry = newEntry(broker, 3, aes256) }},
		{"no aes128-cts-hmac-sha1-96 key with version 2", false, func(a *attempt) { a.entry = newEntry(broker, 2, aes128) }},
		{"ticket has the unsupported encryption type rc4-hmac", false, func(a *attempt) { a.entry = weak }},
		{"session key has the unsupported encryption type rc4-hmac", false, func(a *attempt) { a.ticket.Key = weak.Key }},
		{"subkey has the unsupported encryption type rc4-hmac", false, func(a *attempt) { a.proof.SubKey = weak.Key }},
		{"authenticator cannot be decrypted", false, tamper(func(r *messages.APReq) { r.EncryptedAuthenticator.Cipher[40] ^= 1 })},
		{"authenticator cannot be decrypted", false, tamper(func(r *messages.APReq) { r.EncryptedAuthenticator.Cipher = nil })},
		{"names another client", false, func(a *attempt) { a.proof.CName.NameString = []string{"ALICE"} }},
		{"names another client", false, func(a *attempt) { a.ticket.CRealm = "OTHER.COM" }},
		{"no GSSAPI checksum", false, func(a *attempt) { a.proof.Cksum.Checksum = a.proof.Cksum.Checksum[:23] }},
		{"no rule in", false, as(principal{[]string{"alice"}, "OTHER.COM"})},
		{"not of the form", false, as(principal{[]string{"alice/admin"}, realm})},
		{"not of the form", false, as(principal{[]string{"alice", "a", "b"}, realm})},
		{`authorization ID "admin@EXAMPLE.COM"`, false, func(a *attempt) { a.choice += "admin@" + realm }},
		{`authorization ID "kafka@EXAMPLE.COM"`, false, func(a *attempt) { a.choice += "kafka@" + realm }},
		{"requires a SASL security layer", false, func(a *attempt) { a.choice = "\x04\x00\x10\x00" }},
		{"wrong sequence number", false, func(a *attempt) { a.offset = 1 }},
		{"wrong sequence number", false, func(a *attempt) { a.proof.Cksum, a.offset = flagReplay.checksum(), 1 }},
		{`authorization ID "kafka/b2@EXAMPLE.COM"`, false, func(a *attempt) { a.choice += "kafka/b2@" + realm }},
		{"must use Kerberos 5", false, tamper(func(r *messages.APReq) { r.PVNO = 4 })},
		{"must use Kerberos 5", false, tamper(func(r *messages.APReq) { r.Ticket.TktVNO = 4 })},
		{"must use Kerberos 5", false, func(a *attempt) { a.proof.AVNO = 4 }},
		{"authenticator cannot be decrypted", false, tamper(func(r *messages.APReq) { r.EncryptedAuthenticator.EType = aes128 })},
		{"must use Kerberos 5", false, func(a *attempt) { a.proof.Cusec = 1_000_000 }},
		{"must use Kerberos 5", false, tamper(func(r *messages.APReq) { r.APOptions.Bytes, r.APOptions.BitLength = make([]byte, 5), 40 })},
		{"content of the ticket is malformed", false, func(a *attempt) { a.ticket.CName.NameString = []string{"alice", ""} }},
		{"content of the ticket is malformed", false, func(a *attempt) { a.ticket.Flags.Bytes, a.ticket.Flags.BitLength = make([]byte, 5), 40 }},
		{"must use Kerberos 5", false, func(a *attempt) {
			a.proof.SubKey = types.EncryptionKey{KeyType: etypeID.AES128_CTS_HMAC_SHA256_128, KeyValue: []byte{}}
		}},
		{"is encrypted", false, func(a *attempt) {
			a.encoded = func(token []byte) []byte { return slices.Concat(token[:2], []byte{wrapEncrypted}, token[3:]) }
		}},
		{"wrong signature", false, func(a *attempt) { a.choice = "\x01" }},
		{"wrong signature", false, func(a *attempt) { a.encoded = func(token []byte) []byte { return append(token, 0) } }},
	} {
		a := f.attempt(alice)
		tt.change(a)
		user, err := f.run(a)
		wantError(t, err, tt.want)
		if user != "" || IsRetriable(err) != tt.retry || strings.Contains(err.Error(), keyPrefix) {
			t.Errorf("%s: user %q, retriable %v, error %v", tt.want, user, IsRetriable(err), err)
		}
	}
}

func TestPermittedEnctypes(t *testing.T) {
	for setting, want := range map[string]enctypes{
		"":                                 {18, 17, 20, 19},
		"aes128-sha2, AES256-CTS rc4-hmac": {18, 19},
		"DEFAULT -aes128-cts":              {18, 20, 19},
		"rc4-hmac":                         nil,
	} {
		if got := permittedEnctypes(setting); !slices.Equal(got, want) {
			t.Errorf("%q permits %v, want %v", setting, got, want)
		}
	}
	f := newFixture(t, newEntry(broker, 1, aes128))
	f.options.Config.PermittedEnctypes = "aes256-cts"
	var err error
	f.Acceptor, err = NewAcceptor(f.options)
	check(t, err)
	a := f.attempt(alice)
	_, err = f.run(a)
	wantError(t, err, "aes128-cts-hmac-sha1-96, which permitted_enctypes in krb5.conf excludes")
	a.ticket.Key = newKey(aes256) // the service's key remains of the excluded type
	f.wantUser(a, "alice")
}

func TestSessionKeysFollowJava(t *testing.T) {
	for setting, want := range map[string]enctypes{
		"":                       {18, 17, 20, 19},
		"aes128-sha2 AES256-CTS": {18, 19},
		"aes256-cts,aes128-cts":  {18, 17},
		"aes256-cts, aes128-cts": {18},
		"aes256-cts\taes128-cts": nil,
		"aes256-cts aes":         {18},
		"DEFAULT -aes128-cts":    nil,
	} {
		if got := sessionEnctypes(setting); !slices.Equal(got, want) {
			t.Errorf("%q permits %v, want %v", setting, got, want)
		}
	}
	f := newFixture(t, newEntry(broker, 1, aes128))
	f.options.Config.PermittedEnctypes = "aes256-cts, aes128-cts"
	var err error
	f.Acceptor, err = NewAcceptor(f.options)
	check(t, err)
	a := f.attempt(alice)
	_, err = f.run(a)
	wantError(t, err, "the session key has the encryption type aes128")
	a.ticket.Key = newKey(aes256)
	f.wantUser(a, "alice")

	f.options.Config.PermittedEnctypes = "aes"
	_, err = NewAcceptor(f.options)
	wantError(t, err, "list the types by name")
}

func TestReplayedToken(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	token := f.firstToken(f.attempt(alice))
	_, _, err := f.Begin().Step(token)
	check(t, err)

	f.clock.Add(299 * time.Second)
	f.wantUser(f.attempt(alice), "alice") // evicts expired entries
	exchange := f.Begin()
	_, _, err = exchange.Step(token)
	wantError(t, err, "is a replay")
	if !IsRetriable(err) || exchange.Client() != "alice@"+realm {
		t.Errorf("retriable %v, client %q", IsRetriable(err), exchange.Client())
	}
	_, _, err = exchange.Step(nil)
	wantError(t, err, "after the end")

	f.clock.Add(2 * time.Second)
	_, _, err = f.Begin().Step(token)
	wantError(t, err, "clock skew")
}

func TestReplayOfATokenThatWasTooEarly(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	a := f.attempt(alice)
	a.ticket.StartTime = a.ticket.StartTime.Add(6 * time.Minute)
	token := f.firstToken(a)
	_, _, err := f.Begin().Step(token)
	wantError(t, err, "not valid yet")
	f.clock.Add(2 * time.Minute)
	_, _, err = f.Begin().Step(token)
	wantError(t, err, "is a replay")
}

func TestReflectedOffer(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	exchange := f.Begin()
	offer, _, err := exchange.Step(f.firstToken(f.attempt(alice)))
	check(t, err)
	offer[2] = fromClient.flags
	_, _, err = exchange.Step(offer)
	wantError(t, err, "wrong signature")
}

func TestConcurrentConnectionsShareATimestamp(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, etypeID.AES256_CTS_HMAC_SHA384_192))
	a := f.attempt(alice)
	var wg sync.WaitGroup
	for range 500 {
		wg.Go(func() { f.wantUser(a, "alice") })
	}
	wg.Wait()
}

func TestTokenSize(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	a := f.attempt(alice)
	a.ticket.AuthorizationData = types.AuthorizationData{{ADType: 1, ADData: make([]byte, 65535)}}
	f.wantUser(a, "alice")

	a.ticket.AuthorizationData[0].ADData = make([]byte, maxTokenSize)
	token := f.firstToken(a)
	var err error
	if used := alloctest.Bytes(func() { _, _, err = f.Begin().Step(token) }); used > maxTokenSize/2 {
		t.Errorf("the rejection took %d bytes", used)
	}
	wantError(t, err, "exceeds 128 KiB")
}

// The fuzzer has no keys, so no mutation may authenticate a user.
func FuzzTokens(f *testing.F) {
	kdc := newFixture(f, newEntry(broker, 1, etypeID.AES128_CTS_HMAC_SHA256_128))
	valid := kdc.attempt(alice)
	last, err := fromClient.wrap(newKey(valid.ticket.Key.KeyType), 77, []byte(onlyNoLayer))
	check(f, err)
	f.Add(kdc.firstToken(valid), last)
	f.Add(frame(requestToken, []byte("\x6e\x02\x30\x00")), rotate(last))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		kdc.TB = t
		for _, tokens := range [][][]byte{{first, second}, {kdc.firstToken(valid), second}} {
			exchange := kdc.Begin()
			for _, token := range tokens {
				if _, user, _ := exchange.Step(token); user != "" {
					t.Fatalf("authenticated %q", user)
				}
			}
		}
	})
}
