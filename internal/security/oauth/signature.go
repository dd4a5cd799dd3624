package oauth

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/golang-jwt/jwt/v5"
)

// algorithms are the accepted signature algorithms. All are asymmetric: with a symmetric one such as HS256,
// anyone could use the public key as the secret and forge a token.
var algorithms = []jwt.SigningMethod{
	jwt.SigningMethodRS256, jwt.SigningMethodRS384, jwt.SigningMethodRS512, jwt.SigningMethodPS256, jwt.SigningMethodPS384, jwt.SigningMethodPS512,
	jwt.SigningMethodES256, jwt.SigningMethodES384, jwt.SigningMethodES512, jwt.SigningMethodEdDSA,
}

// errNoKey: none of the keys has made the signature. A newer one may have.
var errNoKey = errors.New("no key of the JWKS verifies the token signature")

// signed is a token whose signature is not checked yet (RFC 7515, compact form).
//
// The parsers of go-jose and golang-jwt build all that a header holds, which takes many times its size, and anybody can send one. So only the fields
// that count are read here.
type signed struct {
	algorithm jwt.SigningMethod
	keyID     string
	covered   string // by the signature: header and claims, as they came
	claims    []byte
	signature []byte
}

func parseSigned(token string) (*signed, error) {
	parts := strings.SplitN(token, ".", 4)
	if len(parts) != 3 {
		return nil, errors.New("expected three dot-separated parts")
	}
	var decoded [3][]byte
	for i, part := range parts {
		var err error
		if decoded[i], err = base64.RawURLEncoding.DecodeString(part); err != nil {
			return nil, fmt.Errorf("part %d: %w", i+1, err)
		}
	}
	var header struct {
		Algorithm string          `json:"alg"`
		KeyID     string          `json:"kid"`
		Critical  json.RawMessage `json:"crit"`
	}
	if err := unmarshal(decoded[0], &header); err != nil {
		return nil, fmt.Errorf("invalid header: %.200s", err)
	}
	i := slices.IndexFunc(algorithms, func(a jwt.SigningMethod) bool { return a.Alg() == header.Algorithm })
	switch {
	case i < 0:
		return nil, fmt.Errorf("unsupported algorithm %.20q: only public-key signatures are accepted", header.Algorithm)
	case header.Critical != nil:
		return nil, errors.New("the header requires unsupported extensions (crit)")
	}
	return &signed{algorithm: algorithms[i], keyID: header.KeyID, covered: token[:strings.LastIndexByte(token, '.')], claims: decoded[1], signature: decoded[2]}, nil
}

// verify returns the claims of a token that one of keys has signed.
func verify(token string, keys keySet) ([]byte, error) {
	s, err := parseSigned(token)
	if err != nil {
		return nil, fmt.Errorf("malformed token: %w", err)
	}
	for i := range keys.usable {
		if key := &keys.usable[i]; (s.keyID == "" || key.KeyID == s.keyID) && s.algorithm.Verify(s.covered, s.signature, key.Key) == nil {
			return s.claims, nil
		}
	}
	if i := slices.IndexFunc(keys.skipped, func(k skippedKey) bool { return k.id == s.keyID }); i >= 0 {
		return nil, fmt.Errorf("%w: %w", errNoKey, keys.skipped[i])
	}
	return nil, errNoKey
}
