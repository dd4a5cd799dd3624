package oauth

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

const validClaims = `{"iss":"me","aud":"chronik","sub":"alice","iat":1000000,"exp":1000060}`

// inLittleMemory returns what check does, which looks at an input.
func inLittleMemory(t *testing.T, input string, check func() (Token, error)) (got Token, err error) {
	t.Helper()
	if used := alloctest.Bytes(func() { got, err = check() }); used > alloctest.Allowed(len(input)) {
		t.Errorf("%d bytes of memory for the %d of %.60q", used, len(input), input)
	}
	if err != nil && len(err.Error()) > 32<<10 {
		t.Errorf("an error of %d bytes for %.60q", len(err.Error()), input)
	}
	return got, err
}

// unsigned returns a token with a signature of the right size for ES256.
func unsigned(header, claims string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(header)) + "." + encode([]byte(claims)) + "." + encode([]byte(strings.Repeat("s", 64)))
}

// warmed returns a Checker with the key a that has checked a token: tables that are made once are there.
func (p *provider) warmed() *Checker {
	p.publish("a")
	c := p.fetched()
	if _, err := c.Check(p.t.Context(), p.token("a", nil), nil); err != nil {
		p.t.Fatal(err)
	}
	return c
}

// FuzzCheck: nothing that a stranger can write is a valid token, or takes much memory.
func FuzzCheck(f *testing.F) {
	p := newProvider(f, "a", "b")
	c := p.warmed()
	ctx, stop := context.WithCancel(f.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); c.Run(ctx) }() // Check waits for it when the key is unknown
	f.Cleanup(func() { stop(); <-ended })
	f.Add(p.token("b", nil))
	f.Add("eyJhbGciOiJub25lIn0.e30.")
	f.Add(`{"payload":"e30","signatures":[]}`)
	f.Add(`{"alg":"ES256","kid":"a","x5c":["AA=="],"jwk":{"kty":"EC"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, token := range []string{text, unsigned(text, validClaims)} {
			if got, err := inLittleMemory(t, token, func() (Token, error) { return c.Check(t.Context(), token, nil) }); err == nil {
				t.Fatalf("%q is a token of %s", token, got.User)
			}
		}
	})
}

// FuzzClaims: claims of any form end no process and take little memory, and a valid token has a user.
func FuzzClaims(f *testing.F) {
	o := newProvider(f, "a").warmed().o
	f.Add(`{"iss":"me","aud":["chronik"],"sub":"alice","iat":1000000,"exp":1000060.5,"nbf":1e300}`)
	f.Fuzz(func(t *testing.T, claims string) {
		text := []byte(claims)
		if got, err := inLittleMemory(t, claims, func() (Token, error) { return o.check(text, now*1000) }); err == nil && (got.User == "" || got.Ends <= (now-30)*1000) {
			t.Fatalf("%s is valid for %+v", claims, got)
		}
	})
}

// Each field of header and claims is very long, or there are very many. A fuzzer does not get to such sizes.
func TestLongTokensTakeLittleMemory(t *testing.T) {
	p := newProvider(t, "a")
	c := p.warmed()
	var objects []string
	for _, n := range []int{maxDepth - 2, maxMembers - 6, 20_000} {
		var members strings.Builder
		for i := range n {
			fmt.Fprintf(&members, `"%x":0,`, i)
		}
		objects = append(objects, "{"+members.String()+validClaims[1:], "{"+members.String()+`"alg":"ES256"}`)
		long := strings.Repeat("x", n)
		objects = append(objects, `{"`+long+`":0,"`+long+`":0}`)
		for _, value := range []string{
			`"` + long + `"`, `"` + strings.Repeat("\xff", n) + `"`, `"` + strings.Repeat(`\n`, n) + `"`, strings.Repeat("1", n),
			"[" + strings.Repeat(`"",`, n) + `""]`, "[" + strings.Repeat("{},", n) + "0]", strings.Repeat("[", n) + strings.Repeat("]", n), "{" + members.String() + `"":0}`,
		} {
			for _, name := range []string{"alg", "kid", "crit", "x5c", "jwk", "iss", "aud", "sub", "exp", "groups"} {
				objects = append(objects, fmt.Sprintf(`{%q:%s}`, name, value), fmt.Sprintf(`{%q:%s,"alg":"ES256"}`, name, value))
			}
		}
	}
	for _, object := range objects {
		for _, token := range []string{unsigned(object, validClaims), sign(t, jose.ES256, jose.JSONWebKey{Key: p.keys["a"], KeyID: "a"}, []byte(object))} {
			_, _ = inLittleMemory(t, token, func() (Token, error) { return c.Check(t.Context(), token, nil) })
		}
	}
}
