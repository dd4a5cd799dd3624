package certs

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// files are files in memory.
type files struct {
	mu    sync.Mutex
	files map[string][]byte
}

func (f *files) put(name string, content []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.files[name] = content
}

func (f *files) read(name string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if content, ok := f.files[name]; ok {
		return content, nil
	}
	return nil, os.ErrNotExist
}

// lines are what was logged since the last reset.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *lines) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.b.Reset()
}

func both(i certstest.Issued) []byte { return append(bytes.Clone(i.Key), i.Cert...) }

// served returns the serial number of the certificate that the next connection gets, and whether the session before was resumed.
func served(t *testing.T, k *Keeper, client *tls.Config) (serial string, resumed bool, err error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	b, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	a, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server := tls.Server(a, k.Server())
	done := make(chan error, 1)
	go func() {
		defer a.Close()
		err := server.Handshake()
		if err == nil {
			_, err = server.Write([]byte("x")) // behind the ticket of the session
		}
		done <- err
	}()
	c := tls.Client(b, client)
	if err := c.Handshake(); err != nil {
		b.Close()
		<-done
		return "", false, err
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		b.Close()
		<-done
		return "", false, err
	}
	state := c.ConnectionState()
	return state.PeerCertificates[0].SerialNumber.String(), state.DidResume, <-done
}

// New files are served within ten seconds. What cannot be used, half a file or one for another node, changes nothing but the log.
func TestRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.New(t, "ca")
		first, second := ca.Server("node"), ca.Server("node")
		var log lines
		f := &files{files: map[string][]byte{"keys": both(first)}}
		k, err := New(Options{
			Listener: "SSL", Settings: func() Settings { return Settings{KeyStore: "keys"} }, ReadFile: f.read, Clock: clock.Wall{}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- Run(ctx, []*Keeper{k}, nil) }()
		serial := func() string { return k.Server().Certificates[0].Leaf.SerialNumber.String() }
		before := serial()
		for _, wrong := range []struct {
			content []byte
			log     string
		}{
			{both(second)[:len(both(second))-30], "is truncated"},
			{both(ca.Server("other")), "the new certificate has the subject CN=other instead of CN=node"},
			{both(ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"node"}})), "lacks the subject alternative name localhost"},
			{both(ca.Issue(&x509.Certificate{
				Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"localhost", "node"}, NotBefore: time.Now().Add(-48 * time.Hour), NotAfter: time.Now().Add(-24 * time.Hour),
			})), "the new certificate expired on"},
		} {
			log.Reset()
			f.put("keys", wrong.content)
			time.Sleep(31 * time.Second)
			synctest.Wait()
			if serial() != before || !k.Broken() || strings.Count(log.String(), wrong.log) != 1 {
				t.Errorf("with a wrong file: broken %v, log %s", k.Broken(), log.String())
			}
		}
		f.put("keys", both(second))
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if serial() == before || k.Broken() {
			t.Errorf("the new certificate is not served: broken %v, log %s", k.Broken(), log.String())
		}
		served := serial()
		log.Reset()
		f.put("keys", both(ca.Issue(&x509.Certificate{
			Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"localhost", "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
			NotBefore: time.Now().Add(time.Hour), NotAfter: time.Now().Add(15 * 24 * time.Hour),
		})))
		time.Sleep(59 * time.Minute)
		synctest.Wait()
		if serial() != served || k.Broken() || strings.Count(log.String(), "not valid yet") != 1 {
			t.Errorf("a certificate that is not valid yet: served %t, broken %t, log %s", serial() != served, k.Broken(), log.String())
		}
		if _, err := k.AfterRestart(); err == nil {
			t.Error("a restart may load a certificate that is not valid yet")
		}
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if serial() == served {
			t.Error("it is valid, and not served")
		}
		log.Reset()
		time.Sleep(60 * time.Hour)
		synctest.Wait()
		if n := strings.Count(log.String(), "expires soon"); n != 2 {
			t.Errorf("%d warnings while it ends in 14 and 13 days, want 2: %s", n, log.String())
		}
		f.put("keys", both(second)[:100])
		log.Reset()
		time.Sleep(48 * time.Hour)
		synctest.Wait()
		if n := strings.Count(log.String(), "expires soon"); n != 2 {
			t.Errorf("%d warnings in two days beside a successor that cannot be used, want 2: %s", n, log.String())
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// An authority that was removed from the trust store admits nobody, by a resumed session neither.
func TestARemovedAuthorityAdmitsNobody(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	f := &files{files: map[string][]byte{"keys": both(ca.Server("node")), "trust": append(bytes.Clone(ca.PEM), other.PEM...)}}
	k, err := New(Options{
		Settings: func() Settings { return Settings{KeyStore: "keys", TrustStore: "trust", ClientAuth: "required"} }, ReadFile: f.read, Clock: clock.Wall{}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	client := ca.Trust(other.Client("ada"))
	client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	for _, want := range []bool{false, true} {
		if _, resumed, err := served(t, k, client); err != nil || resumed != want {
			t.Fatalf("resumed %v (%v), want %v", resumed, err, want)
		}
	}
	f.put("trust", ca.PEM)
	k.Check()
	if _, _, err := served(t, k, client); err == nil {
		t.Error("a client of the removed authority is let in")
	}
	if _, _, err := served(t, k, ca.Trust(ca.Client("bob"))); err != nil {
		t.Errorf("a client of the other one: %v", err)
	}
	if _, _, err := served(t, k, ca.Trust()); err == nil {
		t.Error("a client without a certificate is let in")
	}
}

// A removed authority admits nobody either while the new keys beside the trust store cannot be used. The old ones are served on.
func TestKeysOfOneTypeCompete(t *testing.T) {
	for second, want := range map[x509.PublicKeyAlgorithm]bool{x509.RSA: true, x509.ECDSA: false} {
		var k Keeper
		k.now.Store(&state{pairs: []tls.Certificate{
			{Leaf: &x509.Certificate{PublicKeyAlgorithm: x509.RSA}}, {Leaf: &x509.Certificate{PublicKeyAlgorithm: second}},
		}})
		if got := k.HasCompetingKeys(); got != want {
			t.Errorf("RSA and %v: got %t, want %t", second, got, want)
		}
	}
}

func TestARemovedAuthorityBesideUnfitKeys(t *testing.T) {
	ca, other := certstest.New(t, "ca"), certstest.New(t, "other")
	all, keys := append(bytes.Clone(ca.PEM), other.PEM...), both(ca.Server("node"))
	tomorrow := ca.Issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"localhost", "node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
		NotBefore: time.Now().Add(24 * time.Hour),
	})
	for what, unfit := range map[string][]byte{"valid from tomorrow": both(tomorrow), "of another node": both(ca.Server("other")), "half a file": keys[:len(keys)-30], "no file": nil} {
		f := &files{files: map[string][]byte{"keys": keys, "trust": all}}
		k, err := New(Options{
			Settings: func() Settings { return Settings{KeyStore: "keys", TrustStore: "trust", ClientAuth: "required"} }, ReadFile: f.read, Clock: clock.Wall{}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		before := k.Server().Certificates[0].Leaf
		f.put("trust", ca.PEM)
		if f.put("keys", unfit); unfit == nil {
			delete(f.files, "keys")
		}
		k.Check()
		if _, _, err := served(t, k, ca.Trust(other.Client("ada"))); err == nil {
			t.Errorf("%s: a client of the removed authority is let in", what)
		}
		client := ca.Trust(ca.Client("bob"))
		client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		for _, want := range []bool{false, true} { // looking again changes nothing
			serial, resumed, err := served(t, k, client)
			if err != nil || serial != before.SerialNumber.String() || resumed != want {
				t.Errorf("%s: a client of the other one gets %s, want %s, resumed %v (%v)", what, serial, before.SerialNumber, resumed, err)
			}
			k.Check()
		}
		f.put("trust", all)
		f.put("keys", keys)
		k.Check()
		if _, _, err := served(t, k, ca.Trust(other.Client("ada"))); err != nil || k.Broken() {
			t.Errorf("%s: with the files before: %v, broken %v", what, err, k.Broken())
		}
	}
}

// Kubernetes swaps a link: the file that it leads to is another one, with the same name and perhaps the same time.
func TestASwappedLinkIsNoticed(t *testing.T) {
	ca := certstest.New(t, "ca")
	dir := t.TempDir()
	for _, name := range []string{"1", "2"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name, "tls.pem"), both(ca.Server("node")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	link := func(to string) {
		t.Helper()
		if err := os.Symlink(to, filepath.Join(dir, "new")); err != nil {
			t.Skip(err)
		}
		if err := os.Rename(filepath.Join(dir, "new"), filepath.Join(dir, "data")); err != nil {
			t.Fatal(err)
		}
	}
	link("1")
	k, err := New(Options{
		Settings: func() Settings { return Settings{KeyStore: filepath.Join(dir, "data", "tls.pem")} }, ReadFile: os.ReadFile, Clock: clock.Wall{}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := served(t, k, ca.Trust())
	link("2")
	k.Check()
	if after, _, err := served(t, k, ca.Trust()); err != nil || after == before {
		t.Errorf("after the swap: %s (%v), before it %s", after, err, before)
	}
}

// A node connects to others with its own certificate, and knows them by their names unless it is told not to.
func TestClientOfOtherNodes(t *testing.T) {
	ca, stranger := certstest.New(t, "ca"), certstest.New(t, "stranger")
	keeper := func(keys certstest.Issued, trust []byte, checkHost bool) *Keeper {
		f := &files{files: map[string][]byte{"keys": both(keys), "trust": trust}}
		k, err := New(Options{
			Settings: func() Settings {
				return Settings{KeyStore: "keys", TrustStore: "trust", ClientAuth: "required", Nodes: true, CheckHost: checkHost}
			}, ReadFile: f.read, Clock: clock.Wall{}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	server := keeper(ca.Server("node-1"), ca.PEM, true)
	for _, tt := range []struct {
		name   string
		client *Keeper
		host   string
		ok     bool
	}{
		{"its name", keeper(ca.Server("node-2"), ca.PEM, true), "node-1", true},
		{"another name", keeper(ca.Server("node-2"), ca.PEM, true), "node-3", false},
		{"another name that is not compared", keeper(ca.Server("node-2"), ca.PEM, false), "node-3", true},
		{"an authority that is not trusted", keeper(ca.Server("node-2"), stranger.PEM, false), "node-1", false},
		{"a certificate of a stranger", keeper(stranger.Server("node-2"), ca.PEM, false), "node-1", false},
	} {
		if _, _, err := served(t, server, tt.client.Client(tt.host)); (err == nil) != tt.ok {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

// The end of a certificate is a warning, and its words say whether it is over.
func TestExpiredCertificate(t *testing.T) {
	ca := certstest.New(t, "ca")
	for after, want := range map[time.Duration]string{time.Hour: "expires soon", -time.Hour: "has expired"} {
		keys := both(ca.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(after)}))
		var log lines
		k, err := New(Options{
			Listener: "SSL", Settings: func() Settings { return Settings{KeyStore: "keys"} }, ReadFile: (&files{files: map[string][]byte{"keys": keys}}).read,
			Clock: clock.Wall{}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		k.Check()
		if !strings.Contains(log.String(), want) {
			t.Errorf("a certificate that ends %v from now: %s, want %s", after, log.String(), want)
		}
	}
}

// The end of an authority locks its clients out, so there is a warning too, where clients show certificates.
func TestExpiringAuthority(t *testing.T) {
	ca, err := authority.New(&x509.Certificate{Subject: pkix.Name{CommonName: "old"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	keys := both(certstest.New(t, "ca").Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(60 * 24 * time.Hour)}))
	for auth, warns := range map[string]bool{"required": true, "none": false} {
		var log lines
		k, err := New(Options{
			Listener: "SSL", Settings: func() Settings { return Settings{KeyStore: "keys", TrustStore: "trust", ClientAuth: auth} },
			ReadFile: (&files{files: map[string][]byte{"keys": keys, "trust": ca.CertificatePEM()}}).read, Clock: clock.Wall{}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		k.Check()
		k.Check()
		if n := strings.Count(log.String(), "trusted CA certificate expires soon"); n > 1 || (n == 1) != warns || strings.Contains(log.String(), "CN=old") != warns || k.TrustExpires().IsZero() == warns {
			t.Errorf("ssl.client.auth=%s: the trust ends %v, and the log has %s", auth, k.TrustExpires(), log.String())
		}
	}
}
