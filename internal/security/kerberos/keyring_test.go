package kerberos

import (
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/etypeID"
	"github.com/oiweiwei/gokrb5.fork/v9/keytab"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/kerberos/krb5conf"
)

func TestKeyRotation(t *testing.T) {
	old, next := newEntry(broker, 1, aes256), newEntry(broker, 2, aes256)
	f := newFixture(t, old)
	write := func(content []byte) { check(t, os.WriteFile(f.options.Keytab, content, 0o600)) }
	before := f.attempt(alice)

	both := marshalKeytab(t, old, next)
	write(both)
	f.entry = next
	f.wantUser(f.attempt(alice), "alice")
	f.wantUser(before, "alice")

	for _, unusable := range [][]byte{[]byte("text"), both[:len(both)-9], append(marshalKeytab(t, next), 0)} {
		write(unusable)
		f.wantUser(before, "alice")
	}

	write(marshalKeytab(t, next))
	_, err := f.run(before)
	wantError(t, err, "key with version 1")

	log := f.log.String()
	if strings.Count(log, "reloaded keytab") != 2 || strings.Count(log, "cannot reload keytab") != 1 || strings.Contains(log, keyPrefix) {
		t.Errorf("the log is:\n%s", log)
	}
}

func TestRevokedKeys(t *testing.T) {
	key := newEntry(broker, 1, aes256)
	for name, content := range map[string][]byte{
		"deleted file":      nil,
		"empty file":        {},
		"zeros":             make([]byte, 90),
		"too large to read": make([]byte, maxFileSize+1),
		"only the header":   marshalKeytab(t),
		"removed entry":     []byte("\x05\x02\xff\xff\xff\xfc\x00\x00\x00\x00"), // ktremove leaves a hole
		"another principal": marshalKeytab(t, newEntry(alice, 1, aes256)),
		"only RC4":          marshalKeytab(t, newEntry(broker, 2, etypeID.RC4_HMAC)),
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, key)
			write := func(content []byte) { check(t, os.WriteFile(f.options.Keytab, content, 0o600)) }
			wantRejection := func() {
				t.Helper()
				user, err := f.run(f.attempt(alice))
				if user != "" || !IsRetriable(err) || !strings.Contains(err.Error(), f.options.Keytab) {
					t.Errorf("got the user %q and the error %v", user, err)
				}
			}
			check(t, os.Remove(f.options.Keytab))
			if content != nil {
				write(content)
			}
			wantRejection()
			wantRejection()
			write([]byte("text")) // a corrupt file must not bring the key back
			wantRejection()

			write(marshalKeytab(t, key))
			f.wantUser(f.attempt(alice), "alice")
			if log := f.log.String(); strings.Count(log, "rejecting all Kerberos clients") != 1 {
				t.Errorf("the log is:\n%s", log)
			}
		})
	}
}

// swapping fails the first access to a file.
type swapping struct {
	vfs.FS
	swapped bool
}

func (s *swapping) Stat(name string) (vfs.FileInfo, error) {
	if !s.swapped {
		s.swapped = true
		name += ".removed"
	}
	return s.FS.Stat(name)
}

func TestKeytabSwappedDuringTheRead(t *testing.T) {
	f := newFixture(t, newEntry(broker, 1, aes256))
	f.keys.fs = &swapping{FS: f.keys.fs}
	f.wantUser(f.attempt(alice), "alice")
}

// gated counts the reads of a file, and delays them until open is closed.
type gated struct {
	vfs.FS
	open  chan struct{}
	reads atomic.Int32
}

func (g *gated) Stat(name string) (vfs.FileInfo, error) {
	g.reads.Add(1)
	<-g.open
	return g.FS.Stat(name)
}

// The first read has started before the other calls, and could miss a new key, so they share a second one.
func TestConcurrentClientsShareAReadOfTheKeytab(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, newEntry(broker, 1, aes256))
		files := &gated{FS: f.keys.fs, open: make(chan struct{})}
		f.keys.fs = files
		for range 50 {
			go func() {
				if keys, err := f.keys.current(); len(keys) != 1 {
					t.Errorf("got %d keys: %v", len(keys), err)
				}
			}()
			synctest.Wait()
		}
		close(files.open)
		synctest.Wait()
		if n := files.reads.Load(); n != 2 {
			t.Errorf("the keytab was read %d times, want 2", n)
		}
	})
}

func TestKeytabWithoutVersions(t *testing.T) {
	current := newEntry(broker, 0, aes256)
	f := newFixture(t, newEntry(broker, 0, aes256), current)
	f.entry = current
	f.entry.KVNO = 7
	f.wantUser(f.attempt(alice), "alice")

	f.entry = newEntry(broker, 8, aes256)
	_, err := f.run(f.attempt(alice))
	wantError(t, err, "the keytab and the KDC have different keys")
}

func TestKeyOfARecreatedPrincipal(t *testing.T) {
	current := newEntry(broker, 2, aes256)
	f := newFixture(t, newEntry(broker, 2, aes256), current, newEntry(broker, 2, aes128))
	_, err := f.run(f.attempt(alice))
	wantError(t, err, "cannot be decrypted")
	f.entry = current
	f.wantUser(f.attempt(alice), "alice")
}

func TestOnlyTheKeyWithTheTicketsVersionApplies(t *testing.T) {
	for _, version := range []uint32{0, 1, 3} {
		f := newFixture(t, newEntry(broker, version, aes256), newEntry(broker, 2, aes256))
		f.entry.KVNO = 2
		_, err := f.run(f.attempt(alice))
		wantError(t, err, "cannot be decrypted")
		f.entry.KVNO = 4
		f.wantUser(f.attempt(alice), "alice")
	}
}

func TestKeysAreReplacedAsInJava(t *testing.T) {
	key, upper := newEntry(broker, 2, aes256), newEntry(principal{[]string{"KAFKA", "b1"}, realm}, 2, aes256)
	alias := upper
	alias.Key = key.Key
	f := newFixture(t, key, alias)
	f.wantUser(f.attempt(alice), "alice")
	for _, content := range [][]byte{
		marshalKeytab(t, key, upper),
		slices.Concat(marshalKeytab(t, key), make([]byte, 4), marshalKeytab(t, newEntry(broker, 2, aes256))[2:]),
	} {
		check(t, os.WriteFile(f.options.Keytab, content, 0o600))
		if user, _ := f.run(f.attempt(alice)); user != "" {
			t.Errorf("a replaced key has authenticated %s", user)
		}
	}
}

func TestPrincipalsThatKafkaCannotUse(t *testing.T) {
	options := newFixture(t, newEntry(broker, 1, aes256)).options
	start := func(name, configuration string) (err error) {
		path := options.Keytab + ".conf"
		check(t, os.WriteFile(path, []byte(configuration), 0o600))
		options.Principal = name + "@" + realm
		options.Config, err = krb5conf.Load(vfs.OS{}, path)
		check(t, err)
		_, err = NewAcceptor(options)
		return err
	}
	const otherRealm = "[libdefaults]\ndefault_realm = OTHER.COM\n"
	wantError(t, start("kafka/b1", otherRealm), "puts its host in the realm \"OTHER.COM\"")
	check(t, start("kafka/b1", otherRealm+"[domain_realm]\nb1 = "+realm))
	wantError(t, start("kafka/b1", ""), "set the default realm to "+realm)
	wantError(t, start("kafka/b1.", ""), "without a final dot")
	wantError(t, start("kafka/B1", ""), "in lower case")
}

func TestUnusableKeytabs(t *testing.T) {
	valid := newEntry(broker, 1, aes256)
	options, whole := newFixture(t, valid).options, marshalKeytab(t, valid)
	for want, content := range map[string][]byte{
		"corrupt or not a keytab; restore it":                                 whole[:len(whole)-1],
		"no key for kafka/b1@EXAMPLE.COM, but has keys for alice@EXAMPLE.COM": marshalKeytab(t, newEntry(alice, 1, aes256)),
		"unsupported encryption type rc4-hmac":                                marshalKeytab(t, newEntry(broker, 1, etypeID.RC4_HMAC)),
	} {
		check(t, os.WriteFile(options.Keytab, content, 0o600))
		_, err := NewAcceptor(options)
		wantError(t, err, want)
		if err != nil && strings.Contains(err.Error(), keyPrefix) {
			t.Errorf("the error quotes a key: %v", err)
		}
	}
	options.Principal = "kafka/@" + realm
	_, err := NewAcceptor(options)
	wantError(t, err, "is not of the form")
}

func TestOnlyOnePrefixIsRemovedFromAPath(t *testing.T) {
	for name, want := range map[string]string{"/k": "/k", "FILE:/k": "/k", "file:/k": "/k", "FILE:file:/k": "file:/k"} {
		if got := filePath(name); got != want {
			t.Errorf("%s is the path %s, want %s", name, got, want)
		}
	}
}

func TestKeytabPrefixesOfJava(t *testing.T) {
	for name, want := range map[string]string{"File:/k": "/k", "any:FILE:/k": "/k", "FILE:file:/k": "file:/k", "fil": "fil"} {
		if got := filePath(name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestErrorNamesThePrincipalThatDiffersInCase(t *testing.T) {
	configured := principal{[]string{"Kafka", "b1"}, realm}
	_, err := keysOf(configured, "k", []keytab.Entry{newEntry(broker, 1, aes256), newEntry(alice, 1, aes256)}, allEnctypes())
	wantError(t, err, "but has keys for "+broker.String())
}
