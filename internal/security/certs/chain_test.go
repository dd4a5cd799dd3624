package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/security/certs/authority"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// raftKeeper returns the Keeper of a Raft port with the files "keys" and "trust".
func raftKeeper(t *testing.T, keys, trust []byte) (*Keeper, *files, *lines) {
	t.Helper()
	f, log := &files{files: map[string][]byte{"keys": keys, "trust": trust}}, &lines{}
	k, err := New(Options{
		Settings: func() Settings {
			return Settings{KeyStore: "keys", TrustStore: "trust", ClientAuth: "required", Nodes: true}
		},
		ReadFile: f.read, Clock: clock.Wall{}, Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	return k, f, log
}

func TestANodeKeepsItsCertificateUntilTheNewCAIsTrusted(t *testing.T) {
	old, next := certstest.New(t, "old"), certstest.New(t, "next")
	k, f, log := raftKeeper(t, both(old.Node(1, "a")), old.PEM)
	expect := func(step, issuer string, broken, rejected bool) {
		t.Helper()
		k.Check()
		got := k.Server().Certificates[0].Leaf.Issuer.CommonName
		if got != issuer || k.Broken() != broken || (k.Rejected() != nil) != rejected {
			t.Errorf("%s: issuer %s, broken %t, rejected: %v; want %s, %t, %t", step, got, k.Broken(), k.Rejected(), issuer, broken, rejected)
		}
	}
	f.put("keys", both(next.Node(1, "a")))
	expect("the certificate comes first", "old", true, false)
	if !strings.Contains(log.String(), "the trust store lacks the certificate's CA") {
		t.Errorf("the log has no cause: %s", log)
	}
	f.put("trust", slices.Concat(old.PEM, next.PEM))
	expect("both CAs are trusted", "next", false, false)
	f.put("trust", old.PEM)
	expect("the wrong CA is removed", "next", true, true)
	f.put("keys", both(old.Node(1, "a")))
	expect("the old certificate returns", "old", false, false)
	f.put("keys", both(next.Node(1, "a")))
	f.put("trust", next.PEM)
	expect("both files change together", "next", false, false)
}

func TestANodeThatTrustsOnlyTheCAsOfOthers(t *testing.T) {
	own, others := certstest.New(t, "own"), certstest.New(t, "others")
	k, f, log := raftKeeper(t, both(own.Node(1, "a")), others.PEM)
	f.put("keys", both(own.Node(1, "a")))
	k.Check()
	if k.Broken() || k.Rejected() != nil {
		t.Errorf("broken %t, rejected: %v; log: %s", k.Broken(), k.Rejected(), log)
	}
}

func TestAnIntermediateCertificateExpiresFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(i authority.Issued, err error) authority.Issued {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			return i
		}
		soon, late := time.Now().Add(time.Hour), time.Now().AddDate(1, 0, 0)
		root := must(authority.New(&x509.Certificate{Subject: pkix.Name{CommonName: "root"}, NotAfter: late}))
		middle := must(root.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "middle"}, NotAfter: soon, IsCA: true, BasicConstraintsValid: true}))
		middle.Certificate.NotAfter = late // otherwise Issue shortens the leaf's validity
		leaf := must(middle.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: "node"}, NotAfter: late}))
		key, err := leaf.KeyPEM()
		if err != nil {
			t.Fatal(err)
		}
		k, _, log := raftKeeper(t, slices.Concat(key, leaf.CertificatePEM(), middle.CertificatePEM()), root.CertificatePEM())
		k.Check()
		if !k.Expires().Equal(soon) || k.Rejected() != nil || !strings.Contains(log.String(), "CN=middle") {
			t.Errorf("expires %v, want %v; rejected: %v; log: %s", k.Expires(), soon, k.Rejected(), log)
		}
		time.Sleep(2 * time.Hour)
		k.Check()
		if k.Rejected() == nil {
			t.Error("the expired chain is not reported")
		}
	})
}

func TestFilesConcatenatedWithoutANewline(t *testing.T) {
	a, b, c := certstest.New(t, "a"), certstest.New(t, "b"), certstest.New(t, "c")
	list, err := Entries(slices.Concat(a.PEM[:len(a.PEM)-1], b.PEM, c.PEM), "")
	if err != nil || len(list) != 3 {
		t.Errorf("%d certificates (%v), want 3", len(list), err)
	}
}

func TestJoinedCAsAreThoseOfTheLoadedTrustStore(t *testing.T) {
	a, b := certstest.New(t, "a"), certstest.New(t, "b")
	k, f, _ := raftKeeper(t, both(a.Node(1, "a")), slices.Concat(a.PEM[:len(a.PEM)-1], b.PEM))
	delete(f.files, "trust")
	if !k.AdmitsJoinedCAs() {
		t.Error("the joined CAs are no longer reported after their file was deleted")
	}
}
