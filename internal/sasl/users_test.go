package sasl

import (
	"maps"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// A wrong password is hashed as often for an unknown user as for any other, whatever mechanisms and iterations that has: the time tells nobody who exists.
func TestWrongPasswordsTakeTheSameWork(t *testing.T) {
	const most = 6000
	u := usersWith(t, 5000, "usual=secret", "usual too=secret")
	add := func(user string, m metadata.ScramMechanism, iterations int32) {
		c, err := NewCredential(user, m, "secret", nil, iterations)
		if err != nil {
			t.Fatal(err)
		}
		img, _ := u.img.Apply(u.img.Index()+1, []*metadata.Record{c.Record()})
		u = UsersOf(img, u)
	}
	add("few", metadata.ScramSHA256, DefaultIterations)
	add("many", metadata.ScramSHA512, most)
	u = UsersOf(u.img, u) // as after a change of anything else
	rounds := map[metadata.ScramMechanism]int{}
	u.hash = func(m metadata.ScramMechanism, _ string, _ []byte, iterations int) []byte {
		rounds[m] += iterations
		return make([]byte, m.KeySize())
	}
	s := serverOf(u)
	s.Passwords = map[string]string{"of the node": "secret"}
	want := map[metadata.ScramMechanism]int{metadata.ScramSHA256: most, metadata.ScramSHA512: most}
	for _, user := range []string{"unknown", "usual", "few", "many", "of the node"} {
		clear(rounds)
		if right := s.CheckPassword(user, []byte("wrong")); right || !maps.Equal(rounds, want) {
			t.Errorf("the user %q: right %v after the rounds %v, want %v", user, right, rounds, want)
		}
	}
}
