package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/errorcode"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/patype"
	"github.com/oiweiwei/gokrb5.fork/v9/messages"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// rejectingKDC starts a KDC that rejects every key, and names it in the client's krb5.conf. It counts the attempts.
func rejectingKDC(t *testing.T, o ClientOptions) *atomic.Int32 {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	check(t, os.WriteFile(o.ConfigFiles, fmt.Appendf(nil, "[realms]\n%s = {\nkdc = %s\n}\n", realm, listener.Addr()), 0o600))
	failure := messages.NewKRBError(grantingService(realm, realm).name(), realm, errorcode.KDC_ERR_PREAUTH_FAILED, "")
	// One PA-ETYPE-INFO2 with aes256-cts-hmac-sha1-96.
	failure.EData = []byte("\x30\x14\x30\x12\xa1\x03\x02\x01\x13\xa2\x0b\x04\x09\x30\x07\x30\x05\xa0\x03\x02\x01\x12")
	reply, err := failure.Marshal()
	check(t, err)
	var attempts atomic.Int32
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	t.Cleanup(func() { listener.Close() })
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			var size uint32
			var request messages.ASReq
			_ = binary.Read(conn, binary.BigEndian, &size) // failures show as the client's error
			content, _ := io.ReadAll(io.LimitReader(conn, int64(size)))
			if request.Unmarshal(content) == nil && request.PAData.Contains(patype.PA_ENC_TIMESTAMP) {
				attempts.Add(1)
			}
			_, _ = conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...))
			conn.Close()
		}
	})
	return &attempts
}

func TestOutdatedKeytabDoesNotLockThePrincipal(t *testing.T) {
	o := clientOptions(t)
	o.Keytab = o.TicketCache + ".keytab"
	attempts := rejectingKDC(t, o)
	check(t, os.WriteFile(o.Keytab, marshalKeytab(t, newEntry(alice, 1, aes256)), 0o600))
	c, err := NewClient(o)
	check(t, err)
	for range 2 {
		before := attempts.Load()
		_, _, err := c.Begin(t.Context(), "b0")
		wantError(t, err, "the KDC rejects the client's key")
		first := attempts.Load()
		for host := range 10 {
			_, _, err := c.Begin(t.Context(), fmt.Sprint("b", host))
			wantError(t, err, "the KDC rejects the client's key")
		}
		if last := attempts.Load(); first != before+1 || last != first {
			t.Errorf("the attempts have risen from %d to %d, and then to %d", before, first, last)
		}
		check(t, os.WriteFile(o.Keytab, marshalKeytab(t, newEntry(alice, 2, aes256)), 0o600))
	}
}

func TestClientsShareTheirRejections(t *testing.T) {
	o := clientOptions(t)
	o.Logins = &Logins{}
	attempts := rejectingKDC(t, o)
	keytabs := []string{o.TicketCache + ".a", o.TicketCache + ".b"}
	for _, path := range keytabs {
		check(t, os.WriteFile(path, marshalKeytab(t, newEntry(alice, 1, aes256)), 0o600))
	}
	for i := range 10 {
		o.Keytab = keytabs[i%len(keytabs)]
		c, err := NewClient(o)
		check(t, err)
		_, _, err = c.Begin(t.Context(), "b1")
		wantError(t, err, "the KDC rejects the client's key")
	}
	if n := attempts.Load(); int(n) != len(keytabs) {
		t.Errorf("got %d attempts, want one for each keytab", n)
	}
}

func TestRejectedKeysAreRetriedLessAndLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Logins
		var minutes []int
		keys, start := []types.EncryptionKey{newKey(aes256)}, time.Now()
		failFor := func(period time.Duration, cause string) {
			for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(time.Minute) {
				var hosts sync.WaitGroup
				release := make(chan struct{})
				for range 3 {
					hosts.Go(func() {
						_, err := l.login("", keys, func() (*ticket, error) {
							<-release
							minutes = append(minutes, int(time.Since(start).Minutes()))
							return nil, errors.New(cause)
						})
						wantError(t, err, cause)
					})
				}
				synctest.Wait()
				close(release)
				hosts.Wait()
			}
		}
		failFor(3*time.Minute, "the KDC is down")
		failFor(3*time.Hour+5*time.Minute, wrongKey)
		if want := []int{0, 1, 2, 3, 4, 6, 10, 18, 34, 66, 126, 186}; !slices.Equal(minutes, want) {
			t.Errorf("attempts in the minutes %v, want %v", minutes, want)
		}
	})
}

func TestTicketCacheComesBeforeAnOutdatedKeytab(t *testing.T) {
	f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	o.Keytab, o.Principal, o.MayUseCache = o.TicketCache+".keytab", alice.String(), true
	attempts := rejectingKDC(t, o)
	check(t, os.WriteFile(o.Keytab, marshalKeytab(t, newEntry(alice, 1, aes256)), 0o600))
	grantingTicket := func(cached principal) (*ticket, error) {
		a := f.attempt(alice)
		a.entry, a.ticket.EndTime = newEntry(cached, 1, aes256), time.Now().Add(time.Hour)
		f.writeCache(o.TicketCache, a)
		o.Logins = &Logins{}
		id, err := loadIdentity(o, &failover{})
		check(t, err)
		return id.grantingTicket()
	}
	got, err := grantingTicket(grantingService(realm, realm))
	if err != nil || !got.client.equal(alice) || attempts.Load() > 0 {
		t.Errorf("got %v and %v after %d attempts with the keytab", got, err, attempts.Load())
	}
	_, err = grantingTicket(broker)
	wantError(t, err, wrongKey)
}
