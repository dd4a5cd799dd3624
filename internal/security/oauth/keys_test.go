package oauth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

type members = map[string]any

// verifyWith verifies a token against a JWKS with its key, changed by some members, and with one other good key.
func verifyWith(t *testing.T, algorithm jose.SignatureAlgorithm, private any, changed members) error {
	t.Helper()
	signer := jose.JSONWebKey{Key: private, KeyID: "k"}
	var key members
	if err := json.Unmarshal(must(signer.Public().MarshalJSON()), &key); err != nil {
		t.Fatal(err)
	}
	maps.Copy(key, changed)
	other := jose.JSONWebKey{Key: newProvider(t, "a").keys["a"].Public(), KeyID: "other"}
	set, err := parseKeys(append([]byte("\ufeff"), must(json.Marshal(members{"keys": []any{key, other}}))...))
	if err != nil {
		t.Fatal(err)
	}
	_, err = verify(sign(t, algorithm, signer, []byte(validClaims)), set)
	return err
}

func TestKeysAsProvidersWriteThem(t *testing.T) {
	key := must(rsa.GenerateKey(rand.Reader, 2048))
	padded, raw := base64.URLEncoding.EncodeToString, base64.RawURLEncoding.EncodeToString
	for what, changed := range map[string]members{
		"a padded x5t":           {"x5t": padded(make([]byte, 20))},
		"a padded x5t#S256":      {"x5t#S256": padded(make([]byte, 32))},
		"a hexadecimal x5t":      {"x5t": strings.Repeat("ab", 20)},
		"an unreadable x5c":      {"x5c": []string{"AAAA"}},
		"a padded modulus":       {"n": padded(key.N.Bytes())},
		"the standard alphabet":  {"n": base64.StdEncoding.EncodeToString(key.N.Bytes())},
		"a modulus with a sign":  {"n": raw(append([]byte{0}, key.N.Bytes()...))},
		"key_ops that verify":    {"key_ops": []string{"encrypt", "verify"}},
		"a signature use":        {"use": "sig", "alg": "RS256"},
		"members that are empty": {"key_ops": nil, "x": nil, "x5t": ""},
	} {
		if err := verifyWith(t, jose.RS256, key, changed); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	for { // the first byte of a P-521 coordinate is 0 or 1
		key := must(ecdsa.GenerateKey(elliptic.P521(), rand.Reader))
		point := must(key.PublicKey.Bytes())[1:]
		if x, y := point[:66], point[66:]; x[0] == 0 {
			if err := verifyWith(t, jose.ES512, key, members{"x": raw(x[1:]), "y": padded(append([]byte{0}, y...))}); err != nil {
				t.Errorf("coordinates of other sizes: %v", err)
			}
			return
		}
	}
}

// The error names the key and the reason, so that the log does not claim that the provider lacks the key.
func TestKeysThatDoNotVerify(t *testing.T) {
	key := newProvider(t, "a").keys["a"]
	for _, tt := range []struct {
		changed members
		why     string
	}{
		{members{"key_ops": []string{"encrypt"}}, "key_ops"},
		{members{"key_ops": []string{"encrypt"}, "use": "sig"}, "key_ops"},
		{members{"key_ops": "encrypt"}, "key_ops"},
		{members{"key_ops": []string{}}, "key_ops"},
		{members{"use": "enc"}, "use"},
		{members{"alg": "ECDH-ES"}, "alg"},
		{members{"d": "AQAB"}, "private key"},
		{members{"x": "?"}, "base64"},
		{members{"x": "AQAB"}, "curve"},
	} {
		err := verifyWith(t, jose.ES256, key, tt.changed)
		if !errors.Is(err, errNoKey) || !strings.Contains(err.Error(), `key "k" cannot be used`) || !strings.Contains(err.Error(), tt.why) {
			t.Errorf("%v: %v", tt.changed, err)
		}
	}
}

func TestUnusableKeysAreLoggedOnce(t *testing.T) {
	p := newProvider(t, "a")
	if err := vfs.ReplaceFile(p.fs, "/keys", p.set("a")); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	o := p.options()
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	c := New(o)
	if err := errors.Join(c.fetch(t.Context()), c.fetch(t.Context())); err != nil {
		t.Fatal(err)
	}
	if strings.Count(log.String(), `msg="skipped unusable JWKS keys" count=2`) != 1 {
		t.Error(log.String())
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
