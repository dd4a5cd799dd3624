package kerberos

import (
	"bytes"
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/oiweiwei/gokrb5.fork/v9/asn1tools"
	"github.com/oiweiwei/gokrb5.fork/v9/crypto"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/asnAppTag"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/etypeID"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/keyusage"
	"github.com/oiweiwei/gokrb5.fork/v9/keytab"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

const (
	realm  = "EXAMPLE.COM"
	aes256 = etypeID.AES256_CTS_HMAC_SHA1_96
	aes128 = etypeID.AES128_CTS_HMAC_SHA1_96
)

var (
	broker = principal{[]string{"kafka", "b1"}, realm}
	alice  = principal{[]string{"alice"}, realm}
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// keyPrefix starts every key, so that a test can recognize one in a message.
const keyPrefix = "hunter2"

func newKey(enctype int32) types.EncryptionKey {
	size := 16
	if strings.HasPrefix(enctypeName(enctype), "aes256") {
		size = 32
	}
	return types.EncryptionKey{KeyType: enctype, KeyValue: []byte(keyPrefix + rand.Text())[:size]}
}

func newEntry(p principal, version uint32, enctype int32) keytab.Entry {
	owner := keytab.Principal{NumComponents: int16(len(p.components)), Components: p.components, Realm: p.realm}
	return keytab.Entry{Principal: owner, KVNO: version, KVNO8: uint8(version), Key: newKey(enctype)}
}

func marshalKeytab(t testing.TB, entries ...keytab.Entry) []byte {
	content, err := (&keytab.Keytab{Version: 2, Entries: entries}).Marshal()
	check(t, err)
	return content
}

// fixture is an acceptor, and takes the place of its KDC.
type fixture struct {
	testing.TB
	*Acceptor
	entry keytab.Entry // encrypts new tickets
	clock *clock.Manual
	log   bytes.Buffer
}

// newFixture writes a keytab whose first entry is the KDC's current key.
func newFixture(t testing.TB, entries ...keytab.Entry) *fixture {
	f := &fixture{TB: t, entry: entries[0], clock: clock.NewManual(time.Now().UnixMilli())}
	path := filepath.Join(t.TempDir(), "keytab")
	check(t, os.WriteFile(path, marshalKeytab(t, entries...), 0o600))
	var err error
	f.Acceptor, err = NewAcceptor(AcceptorOptions{
		Principal: "kafka/b1", Keytab: path, Rules: Rules{{isDefault: true}},
		Config:  &krb5conf.Config{DefaultRealm: realm, ClockSkew: 5 * time.Minute},
		Replays: &Replays{}, FS: vfs.OS{}, Clock: f.clock, Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
	})
	check(t, err)
	return f
}

// attempt is the content of a client's messages, which a test may change before they are encoded.
type attempt struct {
	entry   keytab.Entry
	ticket  messages.EncTicketPart
	proof   types.Authenticator
	tamper  func(*messages.APReq)
	choice  string              // the last message
	offset  uint32              // of its sequence number
	encoded func([]byte) []byte // changes its token
}

func (f *fixture) attempt(client principal) *attempt {
	now := time.UnixMilli(f.clock.NowMillis()).UTC()
	return &attempt{
		entry: f.entry,
		ticket: messages.EncTicketPart{
			Flags: types.NewKrbFlags(), Key: newKey(f.entry.Key.KeyType), CRealm: client.realm, CName: client.name(),
			AuthTime: now, StartTime: now, EndTime: now.Add(time.Hour),
		},
		proof: types.Authenticator{
			AVNO: 5, CRealm: client.realm, CName: client.name(), CTime: now, SeqNumber: 77, Cksum: flagSequence.checksum(),
		},
		tamper:  func(*messages.APReq) {},
		choice:  onlyNoLayer,
		encoded: func(token []byte) []byte { return token },
	}
}

func (f *fixture) sealTicket(a *attempt) messages.Ticket {
	content, err := asn1.Marshal(a.ticket)
	check(f, err)
	content = asn1tools.AddASNAppTag(content, asnAppTag.EncTicketPart)
	sealed, err := crypto.GetEncryptedData(content, a.entry.Key, keyusage.KDC_REP_TICKET, int(a.entry.KVNO))
	check(f, err)
	return messages.Ticket{TktVNO: 5, Realm: a.entry.Principal.Realm, SName: ownerOf(a.entry).name(), EncPart: sealed}
}

func (f *fixture) firstToken(a *attempt) []byte {
	request, err := messages.NewAPReq(f.sealTicket(a), a.ticket.Key, a.proof)
	check(f, err)
	a.tamper(&request)
	message, err := request.Marshal()
	check(f, err)
	return frame(requestToken, message)
}

// run authenticates, and verifies the broker's tokens as a client would.
func (f *fixture) run(a *attempt) (user string, _ error) {
	exchange, key, sequence := f.Begin(), a.ticket.Key, uint32(a.proof.SeqNumber)
	if a.proof.SubKey.KeyType != 0 {
		key = a.proof.SubKey
	}
	token, _, err := exchange.Step(f.firstToken(a))
	if flags, _ := parseFlags(a.proof.Cksum); err == nil && flags&flagMutual != 0 {
		sequence = f.verifyReply(a, token)
		token, _, err = exchange.Step(nil)
	}
	if err != nil {
		return "", err
	}
	offer, got, err := fromBroker.unwrap(key, token)
	if err != nil || string(offer) != onlyNoLayer || got != sequence {
		f.Errorf("offer %q with sequence number %d, want %d: %v", offer, got, sequence, err)
	}
	token, err = fromClient.wrap(key, uint32(a.proof.SeqNumber)+a.offset, []byte(a.choice))
	check(f, err)
	_, user, err = exchange.Step(a.encoded(token))
	return user, err
}

func (f *fixture) verifyReply(a *attempt, token []byte) (sequence uint32) {
	message, err := unframe(replyToken, token)
	check(f, err)
	var reply messages.APRep
	check(f, reply.Unmarshal(message))
	check(f, reply.DecryptEncPart(a.ticket.Key))
	if got := reply.DecryptedEncPart; got.CTime.Unix() != a.proof.CTime.Unix() || got.Cusec != a.proof.Cusec {
		f.Errorf("the reply has the time %v and %d µs", got.CTime, got.Cusec)
	}
	return uint32(reply.DecryptedEncPart.SequenceNumber)
}

func (f *fixture) wantUser(a *attempt, want string) {
	f.Helper()
	if user, err := f.run(a); err != nil || user != want {
		f.Errorf("got the user %q and the error %v, want %q", user, err, want)
	}
}
