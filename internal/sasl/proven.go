package sasl

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// proven remembers which passwords were right, so that clients of known users do not wait behind those that guess. It has no password, but a code of each
// that only this process can make. A password counts for as long as the credential is the one that it was checked with.
type proven struct {
	key []byte

	mu    sync.RWMutex
	codes map[*metadata.ScramCredential][]byte
}

func newProven() *proven {
	p := &proven{key: make([]byte, sha256.Size), codes: map[*metadata.ScramCredential][]byte{}}
	_, _ = rand.Read(p.key) // it ends the process rather than fail
	return p
}

func (p *proven) code(password []byte) []byte {
	return sign(metadata.ScramSHA256, p.key, password)
}

// has reports whether a password was right for one of the credentials. It takes as long for a user that has none.
func (p *proven) has(password []byte, of []*metadata.ScramCredential) bool {
	code := p.code(password)
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.ContainsFunc(of, func(c *metadata.ScramCredential) bool { return hmac.Equal(p.codes[c], code) })
}

func (p *proven) add(password []byte, c *metadata.ScramCredential) {
	code := p.code(password)
	p.mu.Lock()
	p.codes[c] = code
	p.mu.Unlock()
}

// keep forgets the passwords of credentials that are gone.
func (p *proven) keep(now []*metadata.ScramCredential) {
	here := make(map[*metadata.ScramCredential]bool, len(now))
	for _, c := range now {
		here[c] = true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.codes, func(c *metadata.ScramCredential, _ []byte) bool { return !here[c] })
}
