package kerberos

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/msgtype"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

// The tests in test/interop cover the exchanges with a real KDC. These use ticket caches, and a realm without a KDC.

// writeCache writes a ticket cache in format version 4, with one ticket for the broker.
func (f *fixture) writeCache(path string, a *attempt) { f.writeCacheAs(path, a, broker) }

// writeCacheAs stores the ticket under the name that its client has requested.
func (f *fixture) writeCacheAs(path string, a *attempt, requested principal) {
	sealed := f.sealTicket(a)
	encoded, err := sealed.Marshal()
	check(f, err)
	cache := []byte{5, 4, 0, 0}
	number := func(n int64) { cache = binary.BigEndian.AppendUint32(cache, uint32(n)) }
	text := func(s string) {
		number(int64(len(s)))
		cache = append(cache, s...)
	}
	for _, p := range []principal{alice, alice, requested} {
		number(1)
		number(int64(len(p.components)))
		for _, part := range append([]string{p.realm}, p.components...) {
			text(part)
		}
	}
	cache = binary.BigEndian.AppendUint16(cache, uint16(a.ticket.Key.KeyType))
	text(string(a.ticket.Key.KeyValue))
	for _, at := range []time.Time{a.ticket.AuthTime, a.ticket.StartTime, a.ticket.EndTime, a.ticket.EndTime} {
		number(at.Unix())
	}
	cache = append(cache, make([]byte, 1+4+4+4)...) // no user-to-user key, flags, addresses or authorization data
	text(string(encoded))
	text("")
	check(f, os.WriteFile(path, cache, 0o600))
}

func clientOptions(t *testing.T) ClientOptions {
	dir := t.TempDir()
	o := ClientOptions{Service: "kafka", TicketCache: filepath.Join(dir, "cache"), ConfigFiles: filepath.Join(dir, "conf"), FS: vfs.OS{}}
	check(t, os.WriteFile(o.ConfigFiles, []byte("[libdefaults]\ndns_lookup_kdc = false\n"), 0o600))
	return o
}

func (f *fixture) connect(c *Client) error {
	f.clock.Set(time.Now().UnixMilli())
	session, token, err := c.Begin(f.Context(), "B1.")
	if err != nil {
		return err
	}
	exchange := f.Begin()
	if token, _, err = exchange.Step(token); err != nil {
		return err
	}
	token, err = session.Finish(token)
	check(f, err)
	_, _, err = exchange.Step(token)
	return err
}

func TestClientReplacesItsTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
		f.writeCache(o.TicketCache, f.attempt(alice))
		c, err := NewClient(o)
		check(t, err)
		check(t, f.connect(c))

		check(t, os.Remove(o.TicketCache))
		time.Sleep(59 * time.Minute)
		check(t, f.connect(c)) // the renewal fails, but the ticket is still valid
		time.Sleep(time.Minute)
		wantError(t, f.connect(c), "cannot get a Kerberos ticket for kafka/b1: cannot read the ticket cache")
		f.writeCache(o.TicketCache, f.attempt(alice))
		check(t, f.connect(c))

		// The broker loses the key of the ticket.
		f.entry = newEntry(broker, 2, aes256)
		check(t, os.WriteFile(f.options.Keytab, marshalKeytab(t, f.entry), 0o600))
		f.writeCache(o.TicketCache, f.attempt(alice))
		wantError(t, f.connect(c), "key with version 1")
		time.Sleep(retryInterval)
		check(t, f.connect(c))

		time.Sleep(50 * time.Minute)
		f.clock.Set(time.Now().UnixMilli())
		f.writeCache(o.TicketCache, f.attempt(alice))
		check(t, f.connect(c))
		if left := time.Until(c.tickets["b1"].expires); left != time.Hour {
			t.Errorf("the client has kept a ticket that expires in %s", left)
		}
	})
}

func TestClientVerifiesTheBroker(t *testing.T) {
	f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	f.writeCache(o.TicketCache, f.attempt(alice))
	c, err := NewClient(o)
	check(t, err)
	session, _, err := c.Begin(t.Context(), "b1")
	check(t, err)
	forged, err := fromBroker.wrap(newKey(aes256), 0, []byte(onlyNoLayer))
	check(t, err)
	_, err = session.Finish(forged)
	wantError(t, err, "has not proved its Kerberos identity")

	_, _, err = c.Begin(t.Context(), "b2")
	wantError(t, err, "no unexpired ticket-granting ticket")
}

func TestDefaultTicketCache(t *testing.T) {
	f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	f.writeCache(fmt.Sprint(o.TicketCache, os.Getuid()), f.attempt(alice))
	check(t, os.WriteFile(o.ConfigFiles, []byte("[libdefaults]\ndefault_ccache_name = FILE:"+o.TicketCache+"%{uid}"), 0o600))
	o.TicketCache = ""
	c, err := NewClient(o)
	check(t, err)
	check(t, f.connect(c))

	id := &identity{config: &krb5conf.Config{DefaultCache: "KCM:"}}
	if got := id.defaultCache(vfstest.NewMem()); got != "KCM:" {
		t.Errorf("without a file, the cache is %s", got)
	}
}

func TestDefaultTicketCacheWithAUserName(t *testing.T) {
	current, err := user.Current()
	check(t, err)
	id := &identity{config: &krb5conf.Config{DefaultCache: "/caches/%{username}%{null}"}}
	if got := id.defaultCache(vfstest.NewMem()); got != "/caches/"+current.Username {
		t.Errorf("the cache is %s", got)
	}
}

func TestClientUsesTheLaterKeyWithoutAVersion(t *testing.T) {
	o, later := clientOptions(t), newEntry(alice, 0, aes256)
	o.Keytab = o.TicketCache + ".keytab"
	check(t, os.WriteFile(o.Keytab, marshalKeytab(t, newEntry(alice, 0, aes256), later), 0o600))
	id, err := loadIdentity(o, nil)
	check(t, err)
	if !bytes.Equal(id.keys[0].KeyValue, later.Key.KeyValue) {
		t.Error("the client presents the replaced key")
	}
}

func TestTicketCacheReplacesAnUnusableKeytab(t *testing.T) {
	f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	f.writeCache(o.TicketCache, f.attempt(alice))
	o.Keytab, o.Principal = o.TicketCache+".missing", alice.String()
	_, err := NewClient(o)
	wantError(t, err, "cannot read the keytab")

	o.MayUseCache = true
	c, err := NewClient(o)
	check(t, err)
	check(t, f.connect(c))

	o.Principal = "bob"
	_, err = NewClient(o)
	wantError(t, err, "cannot read the keytab")
	wantError(t, err, "no unexpired ticket of bob")
}

func TestServiceInTheDefaultRealm(t *testing.T) {
	remote := principal{broker.components, "OTHER.COM"}
	want := &ticket{service: remote, key: newKey(aes256)}
	id := &identity{principal: alice, config: &krb5conf.Config{DefaultRealm: remote.realm}, permitted: enctypes{aes256}, cached: []*ticket{want}}
	if got, err := id.serviceTicket("kafka", "b1"); got != want || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}

// listenOnBoth binds a port that is free for both TCP and UDP.
func listenOnBoth(t *testing.T) (net.Listener, net.PacketConn) {
	for attempt := 0; ; attempt++ {
		tcp, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		udp, err := net.ListenPacket("udp", tcp.Addr().String())
		if err == nil {
			return tcp, udp
		}
		tcp.Close()
		if attempt == 100 {
			t.Fatal(err)
		}
	}
}

// The KDC returns a reply under a wrong key, so only a client that has read the reply reports different keys.
func TestKDCWithoutTCP(t *testing.T) {
	hangsUp, kdc := listenOnBoth(t)
	f := newFixture(t, newEntry(broker, 1, aes256))
	sealed := f.sealTicket(f.attempt(alice))
	reply, err := (&messages.ASRep{KDCRepFields: messages.KDCRepFields{
		PVNO: 5, MsgType: msgtype.KRB_AS_REP, CRealm: realm, CName: alice.name(), Ticket: sealed, EncPart: sealed.EncPart,
	}}).Marshal()
	check(t, err)
	var serving sync.WaitGroup
	defer serving.Wait()
	defer kdc.Close()
	defer hangsUp.Close()
	serving.Go(func() {
		for conn, err := hangsUp.Accept(); err == nil; conn, err = hangsUp.Accept() {
			conn.Close()
		}
	})
	serving.Go(func() {
		if _, client, err := kdc.ReadFrom(make([]byte, 4096)); err == nil {
			_, _ = kdc.WriteTo(reply, client) // a failure shows as the client's error
		}
	})

	id := &identity{
		principal: alice, permitted: enctypes{aes256}, keys: []types.EncryptionKey{newKey(aes256)}, failover: &failover{}, logins: &Logins{},
		config: &krb5conf.Config{KDCs: map[string][]string{realm: {kdc.LocalAddr().String()}}},
	}
	_, err = id.serviceTicket("kafka", "b1")
	wantError(t, err, "the client and the KDC have different keys")
}

func TestUnusableClientFiles(t *testing.T) {
	f, valid := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	f.writeCache(valid.TicketCache, f.attempt(alice))
	for want, change := range map[string]func(*ClientOptions){
		"no unexpired ticket of bob@EXAMPLE.COM":   func(o *ClientOptions) { o.Principal = "bob" },
		"caches of type KEYRING are not supported": func(o *ClientOptions) { o.TicketCache = "KEYRING:persistent:1000" },
		"corrupt or not a ticket cache":            func(o *ClientOptions) { o.TicketCache = "FILE:" + o.ConfigFiles },
		"corrupt or not a keytab":                  func(o *ClientOptions) { o.Keytab = o.TicketCache },
		"no key for bob@EXAMPLE.COM":               func(o *ClientOptions) { o.Keytab, o.Principal = f.options.Keytab, "bob" },
		"cannot read the Kerberos configuration":   func(o *ClientOptions) { o.ConfigFiles += ".missing" },
	} {
		o := valid
		change(&o)
		_, err := NewClient(o)
		wantError(t, err, want)
	}
}

func TestLibraryErrorsGetARemedy(t *testing.T) {
	for text, want := range map[string]string{
		"AS_REP is not valid or client password/keytab incorrect < KRBMessage_Handling_Error: clock skew with KDC too large": "synchronize them",
		"Encrypting_Error: error getting etype to encrypt authenticator: unknown or unsupported EType: 26":                   "enable AES",
	} {
		wantError(t, explainKDCError(errors.New(text)), want)
	}
}

func TestRejectedTicketIsReplacedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
		f.writeCache(o.TicketCache, f.attempt(alice))
		c, err := NewClient(o)
		check(t, err)
		check(t, f.connect(c))

		f.entry = newEntry(broker, 2, aes256)
		f.writeCache(o.TicketCache, f.attempt(alice))
		first := c.Rejected("B1.")
		wantError(t, f.connect(c), "key with version 2")
		concurrent := c.Rejected("b1")
		time.Sleep(rejectionWindow)
		if later := c.Rejected("b1"); !first || !concurrent || later {
			t.Errorf("the first, a concurrent and a later rejection are retried: %t, %t, %t", first, concurrent, later)
		}
	})
}

// slowFS delays the requests for tickets, which start by looking for krb5.conf.
type slowFS struct {
	vfs.OS
	released chan struct{}
}

func (s slowFS) Stat(name string) (vfs.FileInfo, error) {
	<-s.released
	return s.OS.Stat(name)
}

func TestValidTicketServesDuringASlowRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
		f.writeCache(o.TicketCache, f.attempt(alice))
		c, err := NewClient(o)
		check(t, err)
		check(t, f.connect(c))
		check(t, os.Remove(o.TicketCache))

		time.Sleep(50 * time.Minute)
		for range 2 { // also after a failed renewal
			slow := slowFS{released: make(chan struct{})}
			c.options.FS = slow
			release := time.AfterFunc(time.Minute, func() { close(slow.released) })
			check(t, f.connect(c))
			if !release.Stop() {
				t.Fatal("the connection has waited for the renewal")
			}
			close(slow.released)
			time.Sleep(retryInterval)
			synctest.Wait()
		}
	})
}

func TestMissingTicketConcernsOneBrokerWhileOthersHaveOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
		f.writeCache(o.TicketCache, f.attempt(alice))
		c, err := NewClient(o)
		check(t, err)
		check(t, f.connect(c))
		for _, want := range []bool{true, false} {
			_, _, err := c.Begin(t.Context(), "b2")
			if err == nil || IsMissingService(err) != want {
				t.Errorf("got %v, want an error that concerns only one broker: %t", err, want)
			}
			time.Sleep(time.Hour)
		}
	})
}
