package sasl

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// usersWith returns users with their passwords, as "name=password", in both mechanisms.
func usersWith(t testing.TB, iterations int32, entries ...string) *Users {
	t.Helper()
	recs := []*metadata.Record{metadata.LoginSecretRecord([]byte("secret of the cluster"))}
	for _, e := range entries {
		name, password, _ := strings.Cut(e, "=")
		for _, m := range metadata.ScramMechanisms {
			c, err := NewCredential(name, m, password, nil, iterations)
			if err != nil {
				t.Fatal(err)
			}
			recs = append(recs, c.Record())
		}
	}
	img, _ := metadata.Empty().Apply(1, recs)
	return UsersOf(img, nil)
}

func serverOf(u *Users) *Server {
	return &Server{Mechanisms: offer(Mechanisms...), Users: func() *Users { return u }}
}

func offer(mechanisms ...string) func() []string { return func() []string { return mechanisms } }

// client answers the server as RFC 5802 has it. A field that is set replaces what it would say.
type client struct {
	user, password          string
	header                  string
	nonce, lastNonce, proof string
}

func (c client) orElse(s, other string) string {
	if s != "" {
		return s
	}
	return other
}

// logIn returns the server's first and last answer.
func (c client) logIn(l *Login, m metadata.ScramMechanism) (first, last string, err error) {
	if err := l.Handshake(m.String()); err != nil {
		return "", "", err
	}
	header := c.orElse(c.header, "n,,")
	bare := "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(c.user) + ",r=" + c.orElse(c.nonce, "client")
	reply, done, err := l.Next([]byte(header + bare))
	if err != nil || done {
		return "", "", errors.Join(err, fmt.Errorf("done: %v", done))
	}
	first = string(reply)
	var nonce, salt string
	var iterations int
	for _, f := range strings.Split(first, ",") {
		switch key, value, _ := strings.Cut(f, "="); key {
		case "r":
			nonce = value
		case "s":
			salt = value
		case "i":
			_, _ = fmt.Sscan(value, &iterations)
		}
	}
	raw, err := base64.StdEncoding.DecodeString(salt)
	if err != nil {
		return "", "", err
	}
	password := Salted(m, c.password, raw, iterations)
	without := "c=" + base64.StdEncoding.EncodeToString([]byte(header)) + ",r=" + strings.ReplaceAll(c.orElse(c.lastNonce, "{}"), "{}", nonce)
	message := []byte(bare + "," + first + "," + without)
	key := sign(m, password, []byte("Client Key"))
	proof := sign(m, digest(m, key), message)
	for i := range proof {
		proof[i] ^= key[i]
	}
	reply, done, err = l.Next([]byte(without + ",p=" + c.orElse(c.proof, base64.StdEncoding.EncodeToString(proof))))
	if err != nil {
		return first, "", err
	}
	_, server := Keys(m, password)
	if want := "v=" + base64.StdEncoding.EncodeToString(sign(m, server, message)); string(reply) != want || !done {
		return first, string(reply), fmt.Errorf("the server proves itself with %s instead of %s, done %v", reply, want, done)
	}
	return first, string(reply), nil
}

// TestVectors: the keys are those of the examples in RFC 7677 (SHA-256).
func TestVectors(t *testing.T) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	c, err := NewCredential("user", metadata.ScramSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	message := []byte("n=user,r=rOprNGfwEbeRWgbNEkqO,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws," +
		"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0")
	if v := base64.StdEncoding.EncodeToString(sign(c.Mechanism, c.ServerKey, message)); v != "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("the server's signature is %s", v)
	}
	proof, _ := base64.StdEncoding.DecodeString("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
	signature := sign(c.Mechanism, c.StoredKey, message)
	for i := range proof {
		proof[i] ^= signature[i]
	}
	if !bytes.Equal(digest(c.Mechanism, proof), c.StoredKey) {
		t.Error("the client's proof does not fit the stored key")
	}
}

func TestScram(t *testing.T) {
	s := serverOf(usersWith(t, 4096, "alice=secret", "a=b,c=comma", "eve=secret"))
	for _, m := range metadata.ScramMechanisms {
		for what, c := range map[string]client{
			"plainly":                        {user: "alice", password: "secret"},
			"as herself":                     {user: "alice", password: "secret", header: "n,a=alice,"},
			"able to bind channels":          {user: "alice", password: "secret", header: "y,,"},
			"with the nonce of old clients":  {user: "alice", password: "secret", lastNonce: "client{}"},
			"with an extension":              {user: "alice", password: "secret", nonce: "client,x=y"},
			"with an extension in the proof": {user: "alice", password: "secret", lastNonce: "{},x=y"},
		} {
			l := s.Begin()
			if _, _, err := c.logIn(l, m); err != nil || l.User() != "alice" || l.Under() {
				t.Errorf("%v %s: %v, logged in %q", m, what, err, l.User())
			}
		}
		for what, c := range map[string]client{
			"wrong password":            {user: "alice", password: "Secret"},
			"unknown user":              {user: "bob", password: "secret"},
			"no user":                   {password: "secret"},
			"as another":                {user: "eve", password: "secret", header: "n,a=alice,"},
			"binding a channel":         {user: "alice", password: "secret", header: "p=tls-unique,,"},
			"another nonce":             {user: "alice", password: "secret", lastNonce: "client"},
			"a nonce with more behind":  {user: "alice", password: "secret", lastNonce: "{}x"},
			"a short proof":             {user: "alice", password: "secret", proof: "AAAA"},
			"no proof":                  {user: "alice", password: "secret", proof: "="},
			"a nonce that is no text":   {user: "alice", password: "secret", nonce: "a\x7f"},
			"a name with a broken mark": {user: "alice", password: "secret", header: "n,a=alice=2c,"},
		} {
			l := s.Begin()
			_, _, err := c.logIn(l, m)
			var refused *Refused
			if !errors.As(err, &refused) || l.User() != "" {
				t.Errorf("%v %s: %v, logged in %q", m, what, err, l.User())
			}
			if _, _, err := l.Next([]byte("n,,n=alice,r=x")); !errors.As(err, &refused) {
				t.Errorf("%v %s: a failed login goes on: %v", m, what, err)
			}
		}
	}
}

// A user who gets another password during a login is refused with the old one.
func TestAPasswordThatChangesDuringALogin(t *testing.T) {
	for what, after := range map[string][]string{"another": {"alice=new"}, "none": {"bob=x"}, "made again with the same": {"alice=old"}} {
		now, next := usersWith(t, 4096, "alice=old"), usersWith(t, 4096, after...)
		s := serverOf(nil)
		s.Users = func() *Users { // the first message is answered with those of before
			defer func() { now = next }()
			return now
		}
		l := s.Begin()
		_, _, err := client{user: "alice", password: "old"}.logIn(l, metadata.ScramSHA256)
		var refused *Refused
		if !errors.As(err, &refused) || l.User() != "" {
			t.Errorf("%s: %v, logged in %q", what, err, l.User())
		}
	}
}

func TestPlain(t *testing.T) {
	s := serverOf(usersWith(t, 4096, "alice=secret", "root=old"))
	s.Passwords = map[string]string{"root": "new"}
	for _, c := range []struct {
		token string
		user  string
	}{
		{"\x00alice\x00secret", "alice"},
		{"alice\x00alice\x00secret", "alice"},
		{"\x00root\x00new", "root"},
		{"\x00root\x00old", "root"}, // who is named in both places has both passwords
		{"\x00alice\x00Secret", ""},
		{"\x00bob\x00secret", ""},
		{"\x00root\x00", ""},
		{"\x00\x00secret", ""},
		{"alice\x00root\x00new", ""},
		{"\x00alice\x00secret\x00", ""},
		{"alice\x00secret", ""},
		{"", ""},
		{"\x00alice\xff\x00secret", ""},
	} {
		l := s.Begin()
		if err := l.Handshake(Plain); err != nil {
			t.Fatal(err)
		}
		reply, done, err := l.Next([]byte(c.token))
		var refused *Refused
		if l.User() != c.user || done != (c.user != "") || (c.user == "") != errors.As(err, &refused) || done && (reply == nil || len(reply) > 0) {
			t.Errorf("%q: logged in %q, done %v, reply %q, %v", c.token, l.User(), done, reply, err)
		}
	}
}

func TestOAuthBearer(t *testing.T) {
	s := &Server{Mechanisms: offer(OAuthBearer), Tokens: func(token string) (string, int64, error) {
		if token != "of alice" {
			return "", 0, errors.New("it has ended")
		}
		return "alice", 12345, nil
	}}
	for message, fails := range map[string]string{
		"n,,\x01auth=Bearer of alice\x01\x01":                  "",
		"n,a=alice,\x01auth=bearer of alice\x01\x01":           "",
		"n,,\x01x=y\x01auth=Bearer of alice\x01z=\x01\x01":     "",
		"n,,\x01auth=Bearer of bob\x01\x01":                    "token rejected: it has ended",
		"n,a=bob,\x01auth=Bearer of alice\x01\x01":             "the authorization id differs from the authenticated user",
		"n,a=alice\x01auth=Bearer of alice\x01\x01":            "malformed OAUTHBEARER message",
		"y,,\x01auth=Bearer of alice\x01\x01":                  "malformed OAUTHBEARER message",
		"n,,\x01auth=Basic of alice\x01\x01":                   "malformed OAUTHBEARER message",
		"n,,\x01auth=Bearer \x01\x01":                          "malformed OAUTHBEARER message",
		"n,,\x01auth=Bearer of alice":                          "malformed OAUTHBEARER message",
		"n,,\x01auth=Bearer a\x01auth=Bearer of alice\x01\x01": "malformed OAUTHBEARER message",
		"\x01": "malformed OAUTHBEARER message",
		"":     "malformed OAUTHBEARER message",
	} {
		l := s.Begin()
		if err := l.Handshake(OAuthBearer); err != nil {
			t.Fatal(err)
		}
		reply, done, err := l.Next([]byte(message))
		if l.Failing() != nil { // the client is told why, and says that it has understood
			if string(reply) != `{"status":"invalid_token"}` || done || err != nil || l.Failing().Error() != fails {
				t.Errorf("%q: %s, done %v, %v, failing: %v", message, reply, done, err, l.Failing())
			}
			_, done, err = l.Next([]byte("\x01"))
		}
		if fails == "" && (err != nil || !done || l.User() != "alice" || l.Ends() != 12345) || fails != "" && (err == nil || err.Error() != fails || done || l.User() != "") {
			t.Errorf("%q: done %v, %v, user %q until %d", message, done, err, l.User(), l.Ends())
		}
	}
	s.Tokens = nil
	if err := s.Begin().Handshake(OAuthBearer); !errors.Is(err, ErrMechanism) {
		t.Errorf("without an identity provider: %v", err)
	}
}

// An unknown user has salt and iterations as most users do, the same each time and on every node, and others than with another secret.
func TestUnknownUsersLookLikeOthers(t *testing.T) {
	users := usersWith(t, 8192, "a=1", "b=1", "c=1")
	again := usersWith(t, 8192, "a=2", "b=2", "c=2")
	first := func(u *Users, user string) string {
		answer, _, _ := client{user: user, password: "x"}.logIn(serverOf(u).Begin(), metadata.ScramSHA256)
		_, rest, _ := strings.Cut(answer, ",")
		return rest
	}
	if a, b := first(users, "bob"), first(again, "bob"); a != b || !strings.HasSuffix(a, ",i=8192") {
		t.Errorf("an unknown user has %s, on another node %s, a known one %s", a, b, first(users, "a"))
	}
	if first(users, "bob") == first(users, "bill") {
		t.Error("all unknown users have one salt")
	}
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.LoginSecretRecord([]byte("another"))})
	if first(users, "bob") == first(UsersOf(img, nil), "bob") {
		t.Error("the salt follows from the name alone")
	}
}

// The salt of an unknown user is drawn as Kafka's tools and others draw theirs: neither its length nor its characters tell it from those.
func TestSaltsOfUnknownUsers(t *testing.T) {
	kafka := func(i int) []byte { return []byte(new(big.Int).SetBit(big.NewInt(int64(i)), 129-i%2, 1).Text(36)) }
	for _, tt := range []struct {
		salt     func(i int) []byte
		alphabet string // all of it occurs
		sizes    string
	}{
		{kafka, "0123456789abcdefghijklmnopqrstuvwxyz", "[25 26]"},
		{func(int) []byte { return nil }, "0123456789abcdefghijklmnopqrstuvwxyz", "[25 26]"}, // drawn by NewCredential
		{func(int) []byte { return append(make([]byte, 99), 0xff) }, "", "[100]"},
	} {
		recs := []*metadata.Record{metadata.LoginSecretRecord([]byte("secret of the cluster"))}
		for i := range 9 {
			c, err := NewCredential(fmt.Sprint(i), metadata.ScramSHA256, "x", tt.salt(i), 4096)
			if err != nil {
				t.Fatal(err)
			}
			recs = append(recs, c.Record())
		}
		img, _ := metadata.Empty().Apply(1, recs)
		u, seen, sizes := UsersOf(img, nil), map[byte]int{}, map[int]int{}
		for i := range 400 {
			c, known := u.credential(fmt.Sprint("unknown ", i), metadata.ScramSHA256)
			if known {
				t.Fatal("an unknown user is known")
			}
			for _, b := range c.Salt {
				seen[b]++
			}
			if n := len(c.Salt); n > 24 { // one in a hundred of Kafka's is shorter
				sizes[n]++
			}
		}
		if got := string(slices.Sorted(maps.Keys(seen))); tt.alphabet != "" && got != tt.alphabet || len(seen) < len(tt.alphabet) {
			t.Errorf("the characters are %q, want %q", got, tt.alphabet)
		}
		if got := fmt.Sprint(slices.Sorted(maps.Keys(sizes))); got != tt.sizes {
			t.Errorf("the sizes are %v, want %s", sizes, tt.sizes)
		}
	}
}

// TestUsersOf follows the images of a cluster.
func TestUsersOf(t *testing.T) {
	u := usersWith(t, 8192, "a=1")
	for i, step := range []struct {
		rec  *metadata.Record
		has  bool
		most int
	}{
		{metadata.TopicRecord(metadata.ID{1}, "t"), true, 8192},
		{metadata.RemovedCredentialRecord("a", metadata.ScramSHA256), true, 8192},
		{metadata.RemovedCredentialRecord("a", metadata.ScramSHA512), false, DefaultIterations},
		{metadata.TopicRecord(metadata.ID{2}, "u"), false, DefaultIterations},
	} {
		img, _ := u.img.Apply(uint64(2+i), []*metadata.Record{step.rec})
		if u = UsersOf(img, u); u.Has("a") != step.has || u.most != step.most {
			t.Errorf("after %v: the user exists: %v, the most iterations are %d", step.rec, u.Has("a"), u.most)
		}
	}
}

func TestOrder(t *testing.T) {
	s := serverOf(usersWith(t, 4096, "alice=secret", "bob=secret"))
	s.Mechanisms = offer(Plain, metadata.ScramSHA256.String())
	l := s.Begin()
	if _, _, err := l.Next([]byte("\x00alice\x00secret")); !errors.Is(err, ErrState) {
		t.Errorf("a token without a handshake: %v", err)
	}
	for _, m := range []string{"SCRAM-SHA-512", "GSSAPI", ""} {
		if err := l.Handshake(m); !errors.Is(err, ErrMechanism) || l.Under() {
			t.Errorf("%q, which is not offered: %v", m, err)
		}
	}
	alice := client{user: "alice", password: "secret"}
	if _, _, err := alice.logIn(l, metadata.ScramSHA256); err != nil {
		t.Fatal(err)
	}
	if _, _, err := alice.logIn(l, metadata.ScramSHA256); err != nil { // renewed
		t.Fatal(err)
	}
	var refused *Refused
	if _, _, err := (client{user: "bob", password: "secret"}).logIn(l, metadata.ScramSHA256); !errors.As(err, &refused) || l.User() != "alice" {
		t.Errorf("renewed as another user: %v, logged in %q", err, l.User())
	}
	l = s.Begin()
	if _, _, err := alice.logIn(l, metadata.ScramSHA256); err != nil {
		t.Fatal(err)
	}
	if err := l.Handshake(Plain); err != nil {
		t.Errorf("the refusal comes with the token: %v", err)
	}
	if err := l.Handshake(Plain); !errors.Is(err, ErrState) {
		t.Errorf("two handshakes: %v", err)
	}
	if _, _, err := l.Next([]byte("\x00alice\x00secret")); !errors.As(err, &refused) {
		t.Errorf("renewed with another mechanism: %v", err)
	}
}
