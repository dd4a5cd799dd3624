package certs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

func TestKeyStoreIsAKubernetesSecret(t *testing.T) {
	ca, s := certstest.New(t, "ca"), Settings{KeyStore: t.TempDir()}
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(s.KeyStore, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("tls.crt", ca.Server("localhost").Cert)
	if _, err := s.fetch(os.ReadFile); err == nil || !strings.Contains(err.Error(), "tls.key cannot be read") {
		t.Errorf("without the key: %v", err)
	}

	var previous stores
	for range 2 {
		issued := ca.Server("localhost")
		write("tls.crt", issued.Cert)
		write("tls.key", issued.Key)
		from, err := s.fetch(os.ReadFile)
		if err != nil {
			t.Fatal(err)
		}
		if from.digest == previous.digest {
			t.Error("the digest does not show the renewal")
		}
		if pairs, err := s.pairs(from.keys); err != nil || !pairs[0].Leaf.Equal(issued.Pair(t).Leaf) {
			t.Errorf("the certificate was not loaded: %v", err)
		}
		previous = from
	}
}
