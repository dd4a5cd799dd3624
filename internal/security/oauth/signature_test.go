package oauth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
)

// Tokens that another library has signed are valid with the key that has signed them, and with no other key or claims.
func TestAlgorithms(t *testing.T) {
	_, edwards, err := ed25519.GenerateKey(rand.Reader)
	long := must(rsa.GenerateKey(rand.Reader, 2048))
	signers := map[jose.SignatureAlgorithm]crypto.Signer{
		jose.RS256: long, jose.RS384: long, jose.RS512: long, jose.PS256: long, jose.PS384: long, jose.PS512: long, jose.EdDSA: must(edwards, err),
		jose.ES256: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)),
		jose.ES384: must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		jose.ES512: must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader)),
	}
	for algorithm, signer := range signers {
		var own jose.JSONWebKey
		published, err := jose.JSONWebKey{Key: signer.Public(), KeyID: "own"}.MarshalJSON()
		if err := errors.Join(err, own.UnmarshalJSON(published)); err != nil {
			t.Fatal(err)
		}
		var others []jose.JSONWebKey
		for _, other := range signers {
			if !other.Public().(interface{ Equal(crypto.PublicKey) bool }).Equal(signer.Public()) {
				others = append(others, jose.JSONWebKey{Key: other.Public(), KeyID: "own"})
			}
		}
		for _, id := range []string{"own", ""} {
			token := sign(t, algorithm, jose.JSONWebKey{Key: signer, KeyID: id}, []byte(validClaims))
			if claims, err := verify(token, keySet{usable: append(others, own)}); err != nil || string(claims) != validClaims {
				t.Errorf("%s, key id %q: %s, %v", algorithm, id, claims, err)
			}
			if _, err := verify(token, keySet{usable: others}); !errors.Is(err, errNoKey) {
				t.Errorf("%s, key id %q, with other keys: %v", algorithm, id, err)
			}
			parts := strings.Split(token, ".")
			if _, err := verify(parts[0]+".e30."+parts[2], keySet{usable: []jose.JSONWebKey{own}}); !errors.Is(err, errNoKey) {
				t.Errorf("%s, key id %q, with other claims: %v", algorithm, id, err)
			}
		}
	}
}

// A key in the header counts for nothing, and an extension that must be understood is not.
func TestHeaders(t *testing.T) {
	p := newProvider(t, "a", "b")
	c := p.warmed()
	for _, tt := range []struct {
		what, key string
		options   *jose.SignerOptions
		valid     bool
	}{
		{"fields that are not known", "a", new(jose.SignerOptions).WithType("at+jwt").WithHeader("nonce", []int{1}), true},
		{"the stranger's own key", "b", &jose.SignerOptions{EmbedJWK: true}, false},
		{"an extension", "a", new(jose.SignerOptions).WithHeader("new", 1).WithCritical("new"), false},
	} {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.keys[tt.key]}, tt.options)
		if err != nil {
			t.Fatal(err)
		}
		signed, err := signer.Sign([]byte(validClaims))
		if err != nil {
			t.Fatal(err)
		}
		token, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Check(t.Context(), token, nil); (err == nil) != tt.valid {
			t.Errorf("%s: %v", tt.what, err)
		}
	}
}

// The limits count claims, not what is in them.
func TestLimitsOfClaims(t *testing.T) {
	p := newProvider(t, "a")
	c := p.warmed()
	claims := map[string]any{"groups": make([]string, 10_000), "name": strings.Repeat(`\",[{`, 1000)}
	for i := len(claims) + 5; i < maxMembers; i++ { // beside those of every token
		claims[fmt.Sprint(i)] = i
	}
	if _, err := c.Check(t.Context(), p.token("a", claims), nil); err != nil {
		t.Errorf("%d claims: %v", maxMembers, err)
	}
	claims["one more"] = true
	if _, err := c.Check(t.Context(), p.token("a", claims), nil); err == nil || !strings.Contains(err.Error(), "more than 128 members") {
		t.Errorf("one more: %v", err)
	}
}
