package oauth

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/goleak"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// now is the time by the wall clock, in seconds.
const now = 1_000_000

// provider is an identity provider whose keys are in a file.
type provider struct {
	t    testing.TB
	fs   vfs.FS
	keys map[string]*ecdsa.PrivateKey
}

func newProvider(t testing.TB, ids ...string) *provider {
	p := &provider{t, vfstest.NewMem(), map[string]*ecdsa.PrivateKey{}}
	for _, id := range ids {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		p.keys[id] = key
	}
	return p
}

// set returns the list of some keys, and of two that are of no use.
func (p *provider) set(ids ...string) []byte {
	set := jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: []byte("a shared secret"), KeyID: "shared"}}}
	for _, id := range ids {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: p.keys[id].Public(), KeyID: id, Use: "sig"})
	}
	text, err := json.Marshal(set)
	if err != nil {
		p.t.Fatal(err)
	}
	return []byte(strings.Replace(string(text), `"keys":[`, `"keys":[{"kty":"new"},`, 1))
}

func (p *provider) publish(ids ...string) {
	if err := vfs.ReplaceFile(p.fs, "/keys", p.set(ids...)); err != nil {
		p.t.Fatal(err)
	}
}

// token signs claims, which are added to those of a valid token; nil takes one away.
func (p *provider) token(id string, changed map[string]any) string {
	claims := map[string]any{"iss": "me", "aud": "chronik", "sub": "alice", "iat": now, "exp": now + 60}
	for name, value := range changed {
		claims[name] = value
		if value == nil {
			delete(claims, name)
		}
	}
	text, err := json.Marshal(claims)
	if err != nil {
		p.t.Fatal(err)
	}
	return sign(p.t, jose.ES256, jose.JSONWebKey{Key: p.keys[id], KeyID: id}, text)
}

func sign(t testing.TB, a jose.SignatureAlgorithm, key any, claims []byte) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: a, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(claims)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func (p *provider) options() Options {
	return Options{
		URL: "file:///keys", Issuer: "me", Audience: []string{"others", "chronik"}, SubjectClaim: "sub", Skew: 30 * time.Second,
		Refresh: time.Hour, Retry: 100 * time.Millisecond, LongestWait: 10 * time.Second,
		Clock: clock.NewManual(now * 1000), FS: p.fs, Logger: slog.New(slog.DiscardHandler),
	}
}

// fetched returns a Checker that has the keys.
func (p *provider) fetched() *Checker {
	c := New(p.options())
	if err := c.fetch(context.Background()); err != nil {
		p.t.Fatal(err)
	}
	c.asked = time.Now().Add(24 * time.Hour) // Run is not running, so Check must never wait for a fetch
	return c
}

func TestCheck(t *testing.T) {
	p := newProvider(t, "a", "b")
	p.publish("a")
	c := p.fetched()
	for _, valid := range []map[string]any{
		{},
		{"aud": []string{"x", "others"}},
		{"exp": now - 29},
		{"nbf": now + 30},
		{"exp": now + 0.5},
		{"exp": 253402300799},
		{"exp": 1e300},
		{"nbf": -1e300},
		{"iat": 1e300},
	} {
		if got, err := c.Check(t.Context(), p.token("a", valid), nil); err != nil || got.User != "alice" || valid["exp"] == now+0.5 && got.Ends != now*1000+500 {
			t.Errorf("%v: %+v, %v", valid, got, err)
		}
	}
	public, _ := json.Marshal(p.keys["a"].Public())
	claims := []byte(validClaims)
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(claims) + "."
	good := p.token("a", nil)
	for what, token := range map[string]string{
		"another issuer": p.token("a", map[string]any{"iss": "you"}), "no issuer": p.token("a", map[string]any{"iss": nil}),
		"another audience": p.token("a", map[string]any{"aud": "you"}), "no audience": p.token("a", map[string]any{"aud": nil}),
		"no user": p.token("a", map[string]any{"sub": nil}), "a user without a name": p.token("a", map[string]any{"sub": ""}), "a number": p.token("a", map[string]any{"sub": 5}),
		"ended": p.token("a", map[string]any{"exp": now - 30}), "without an end": p.token("a", map[string]any{"exp": nil}), "not begun": p.token("a", map[string]any{"nbf": now + 31}),
		"ended before all times": p.token("a", map[string]any{"exp": -1e300}), "begun after all times": p.token("a", map[string]any{"nbf": 1e300}),
		"without a beginning": p.token("a", map[string]any{"iat": nil}), "an end that is no time": p.token("a", map[string]any{"exp": "never"}),
		"an unknown key": p.token("b", nil), "another's key under a known name": sign(t, jose.ES256, jose.JSONWebKey{Key: p.keys["b"], KeyID: "a"}, claims),
		"no signature": none, "the shared secret": sign(t, jose.HS256, jose.JSONWebKey{Key: []byte(strings.Repeat("a shared secret", 3)), KeyID: "shared"}, claims),
		"the public key as a secret": sign(t, jose.HS256, jose.JSONWebKey{Key: public, KeyID: "a"}, claims),
		"a changed signature":        good[:len(good)-8] + "AAAAAAAA", "no claims": sign(t, jose.ES256, jose.JSONWebKey{Key: p.keys["a"], KeyID: "a"}, []byte("[]")),
		"the audience in other letters": sign(t, jose.ES256, jose.JSONWebKey{Key: p.keys["a"], KeyID: "a"}, []byte(`{"iss":"me","aud":"you","Aud":"chronik","sub":"alice","iat":1000000,"exp":1000060}`)),
		"two audiences":                 sign(t, jose.ES256, jose.JSONWebKey{Key: p.keys["a"], KeyID: "a"}, []byte(`{"iss":"me","aud":"you","aud":"chronik","sub":"alice","iat":1000000,"exp":1000060}`)),
		"nothing":                       "", "text": "alice",
	} {
		if got, err := c.Check(t.Context(), token, nil); err == nil {
			t.Errorf("%s: %+v", what, got)
		}
	}
	o := p.options()
	o.Issuer, o.Audience = "", nil
	if _, err := o.check(claims, now*1000); err != nil {
		t.Errorf("with any issuer and audience: %v", err)
	}
}

// Unknown keys are fetched, but not at the rate of strangers' tokens, and the last ones serve while the provider is away.
func TestKeys(t *testing.T) {
	p := newProvider(t, "a", "b", "c")
	synctest.Test(t, func(t *testing.T) {
		c := New(p.options())
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- c.Run(ctx) }()
		check := func(when, id string, want error) {
			t.Helper()
			if _, err := c.Check(ctx, p.token(id, nil), nil); !errors.Is(err, want) {
				t.Errorf("%s: %v", when, err)
			}
		}
		check("the provider is not there yet", "a", ErrUndecided)
		p.publish("a")
		time.Sleep(10 * time.Second)
		check("it is", "a", nil)
		check("an unknown key", "b", errNoKey)
		p.publish("a", "b")
		check("a moment later", "b", errNoKey)
		time.Sleep(askEvery)
		all := make(chan struct{})
		for range 20 {
			go func() { check("published", "b", nil); all <- struct{}{} }()
		}
		for range 20 {
			<-all
		}
		if err := p.fs.Remove("/keys"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Hour)
		check("the provider has gone", "b", nil)
		check("the provider has gone, and may have a new key", "c", ErrUndecided)
		p.publish("a")
		time.Sleep(askEvery + time.Second)
		check("a key that is taken back", "b", errNoKey)
		cancel()
		<-ended
	})
}

// Keys come by HTTP, from no other place than allowed.
func TestFetch(t *testing.T) {
	p := newProvider(t, "a")
	answers := map[string]string{"/keys": string(p.set("a")), "/none": `{"keys":[]}`, "/text": "keys", "/long": strings.Repeat(" ", maxKeys) + string(p.set("a"))}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if to, ok := strings.CutPrefix(r.URL.Path, "/to"); ok {
			http.Redirect(w, r, to, http.StatusFound)
			return
		}
		answer, ok := answers[r.URL.Path]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		w.Write([]byte(answer))
	}))
	defer server.Close()
	o := p.options()
	o.Allowed = func(url string) error {
		if strings.HasSuffix(url, "/keys/elsewhere") {
			return errors.New("not from there")
		}
		return nil
	}
	answers["/keys/elsewhere"] = answers["/keys"]
	got := map[string]bool{}
	for _, path := range []string{"/keys", "/to/keys", "/none", "/text", "/long", "/missing", "/to/keys/elsewhere", "/to/to/to/to/to/keys"} {
		o.URL = server.URL + path
		keys, err := New(o).read(t.Context())
		got[path] = err == nil && len(keys.usable) == 1
	}
	if want := map[string]bool{
		"/keys": true, "/to/keys": true, "/none": false, "/text": false, "/long": false, "/missing": false, "/to/keys/elsewhere": false, "/to/to/to/to/to/keys": false,
	}; !maps.Equal(got, want) {
		t.Errorf("keys are taken from %v, want %v", got, want)
	}
}
