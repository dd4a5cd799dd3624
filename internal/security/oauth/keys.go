package oauth

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

// keySet is a parsed JWKS.
type keySet struct {
	usable  []jose.JSONWebKey
	skipped []skippedKey
}

// skippedKey is a published key that does not verify tokens.
type skippedKey struct {
	id  string
	why error
}

func (k skippedKey) Error() string {
	return fmt.Sprintf("key %.100q cannot be used: %.200v", k.id, k.why)
}

// errOtherUse marks keys that a provider publishes for other purposes. They are not worth a warning.
var errOtherUse = errors.New("its use, key_ops or alg does not allow signature verification")

// parseKeys parses a JWKS. It fails if no key is usable.
func parseKeys(content []byte) (keySet, error) {
	var published struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text.Decode(content), &published); err != nil {
		return keySet{}, fmt.Errorf("invalid JWKS: %w", err)
	}
	var set keySet
	for _, raw := range published.Keys {
		var k publishedKey
		var key jose.JSONWebKey
		err := unmarshal(raw, &k)
		if err == nil {
			key, err = k.public()
		}
		if err != nil {
			set.skipped = append(set.skipped, skippedKey{k.ID, err})
		} else {
			set.usable = append(set.usable, key)
		}
	}
	switch {
	case len(set.usable) > 0:
		return set, nil
	case len(set.skipped) > 0:
		return keySet{}, fmt.Errorf("the JWKS has no public key for signatures: %w", set.skipped[0])
	}
	return keySet{}, errors.New("the JWKS has no keys")
}

// publishedKey has the members of a JWK that verification depends on. Certificates and thumbprints (x5c, x5t) are
// left out: nothing uses them, and providers encode them in ways that go-jose rejects.
type publishedKey struct {
	Type       string    `json:"kty"`
	ID         string    `json:"kid"`
	Use        string    `json:"use"`
	Operations *list     `json:"key_ops"`
	Algorithm  string    `json:"alg"`
	Curve      string    `json:"crv"`
	N          keyNumber `json:"n"`
	E          keyNumber `json:"e"`
	X          keyNumber `json:"x"`
	Y          keyNumber `json:"y"`
	Private    string    `json:"d"`
}

// coordinateSizes are the sizes of a coordinate in bytes, by curve.
var coordinateSizes = map[string]int{"P-256": 32, "P-384": 48, "P-521": 66}

// public returns the key if it may verify signatures.
func (k *publishedKey) public() (key jose.JSONWebKey, err error) {
	switch {
	case !k.verifies():
		return key, errOtherUse
	case k.Type == "oct" || k.Private != "":
		return key, errors.New("it is a secret or private key, with which any reader could sign tokens")
	}
	if size := coordinateSizes[k.Curve]; size > 0 {
		k.X, k.Y = k.X.sized(size), k.Y.sized(size)
	}
	members := map[string]string{"kty": k.Type, "kid": k.ID, "crv": k.Curve}
	for name, n := range map[string]keyNumber{"n": k.N, "e": k.E, "x": k.X, "y": k.Y} {
		if len(n) > 0 {
			members[name] = base64.RawURLEncoding.EncodeToString(n)
		}
	}
	canonical, err := json.Marshal(members)
	if err == nil {
		err = key.UnmarshalJSON(canonical)
	}
	if err == nil && !key.Valid() {
		err = errors.New("it is incomplete")
	}
	return key, err
}

// verifies reports whether the provider allows the key to verify signatures (RFC 7517, sections 4.2 to 4.4).
func (k *publishedKey) verifies() bool {
	encrypts := strings.HasPrefix(k.Algorithm, "RSA-OAEP") || strings.HasPrefix(k.Algorithm, "ECDH-") || k.Algorithm == "RSA1_5"
	return !encrypts && !strings.EqualFold(k.Use, "enc") && (k.Operations == nil || slices.Contains(*k.Operations, "verify"))
}

// keyNumber is a big-endian number in a JWK. Like Kafka, it accepts both base64 alphabets, padding and line breaks.
type keyNumber []byte

var toRawURL = strings.NewReplacer("+", "-", "/", "_", "=", "", " ", "")

// UnmarshalJSON implements json.Unmarshaler.
func (n *keyNumber) UnmarshalJSON(b []byte) error {
	var encoded string
	err := json.Unmarshal(b, &encoded)
	if err == nil {
		*n, err = base64.RawURLEncoding.DecodeString(toRawURL.Replace(encoded))
	}
	return err
}

// sized adjusts the leading zeros: providers written in Java add a sign byte, and others drop the zeros.
func (n keyNumber) sized(size int) keyNumber {
	digits := bytes.TrimLeft(n, "\x00")
	return append(make(keyNumber, max(0, size-len(digits))), digits...)
}
