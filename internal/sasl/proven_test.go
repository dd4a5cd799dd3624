package sasl

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// A right password is hashed once, and no longer counts when the user has another one or is gone.
func TestRightPasswordsAreRemembered(t *testing.T) {
	u := usersWith(t, 4096, "alice=secret", "bob=secret")
	s := serverOf(nil)
	s.Users, s.Passwords = func() *Users { return u }, map[string]string{"root": "way in"}
	token := []byte("\x00alice\x00secret")
	hashes := func(token []byte) bool {
		l := s.Begin()
		if err := l.Handshake(Plain); err != nil {
			t.Fatal(err)
		}
		return l.Hashes(token)
	}
	if !hashes(token) || hashes([]byte("\x00root\x00way in")) || hashes([]byte("nonsense")) {
		t.Error("only passwords that must be hashed are")
	}
	if !s.CheckPassword("alice", []byte("secret")) || hashes(token) || !s.CheckPassword("alice", []byte("secret")) {
		t.Error("the right password is not remembered")
	}
	for _, other := range []string{"\x00alice\x00Secret", "\x00bob\x00secret", "\x00carol\x00secret"} {
		if !hashes([]byte(other)) {
			t.Errorf("%q is taken for known", other)
		}
	}
	if s.CheckPassword("", []byte("")) || s.CheckPassword("alice", []byte("")) || s.CheckPassword("alice", []byte("Secret")) {
		t.Error("a wrong password is right")
	}
	apply := func(recs ...*metadata.Record) {
		img, _ := u.img.Apply(u.img.Index()+1, recs)
		u = UsersOf(img, u)
	}
	apply(metadata.TopicRecord(metadata.ID{1}, "t"), metadata.RemovedCredentialRecord("bob", metadata.ScramSHA256))
	if hashes(token) {
		t.Error("a change of others makes a password unknown")
	}
	c, err := NewCredential("alice", metadata.ScramSHA256, "other", nil, 4096)
	if err != nil {
		t.Fatal(err)
	}
	apply(c.Record(), metadata.RemovedCredentialRecord("alice", metadata.ScramSHA512))
	if !hashes(token) || s.CheckPassword("alice", []byte("secret")) || !s.CheckPassword("alice", []byte("other")) {
		t.Error("the old password counts after the change")
	}
	apply(metadata.RemovedCredentialRecord("alice", metadata.ScramSHA256))
	if s.CheckPassword("alice", []byte("other")) || len(u.proven.codes) != 0 {
		t.Errorf("a deleted user logs in, or is remembered: %d", len(u.proven.codes))
	}
}
