package sasl

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"math/big"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Users are the users of an image of the metadata, and what strangers are shown of users that do not exist.
type Users struct {
	img *metadata.Image
	// usual is the shape that most credentials of a mechanism have.
	usual map[metadata.ScramMechanism]shape
	// most is the largest number of iterations.
	most int
	// proven is the same for all images.
	proven *proven
	// hash is Salted, but where tests count the rounds.
	hash func(m metadata.ScramMechanism, password string, salt []byte, iterations int) []byte
}

// shape is what can be seen of a credential without knowing the user's password.
type shape struct {
	iterations int32
	kind       saltKind
	size       int // of a salt of any bytes
}

// saltKind is how a salt was drawn, as far as it shows.
type saltKind int8

const (
	ofKafka  saltKind = iota // a number of 130 bits in base 36, as Kafka's tools draw it
	anyBytes                 // others
)

// UsersOf returns the users of an image. What earlier images have had is not looked at again.
func UsersOf(img *metadata.Image, earlier *Users) *Users {
	now := img.ScramCredentials()
	if earlier != nil {
		// Images share the list until a credential changes.
		if then := earlier.img.ScramCredentials(); len(then) == len(now) && (len(now) == 0 || &then[0] == &now[0]) {
			return &Users{img: img, usual: earlier.usual, most: earlier.most, proven: earlier.proven, hash: Salted}
		}
	}
	u := &Users{img: img, usual: map[metadata.ScramMechanism]shape{}, most: DefaultIterations, hash: Salted}
	if earlier == nil {
		u.proven = newProven()
	} else {
		u.proven = earlier.proven
		u.proven.keep(now)
	}
	counts := map[metadata.ScramMechanism]map[shape]int{metadata.ScramSHA256: {}, metadata.ScramSHA512: {}}
	for _, c := range now {
		s := shapeOf(c)
		u.most = max(u.most, int(c.Iterations))
		of := counts[c.Mechanism]
		of[s]++
		if best := u.usual[c.Mechanism]; of[s] > of[best] || of[s] == of[best] && s.before(best) {
			u.usual[c.Mechanism] = s
		}
	}
	return u
}

func shapeOf(c *metadata.ScramCredential) shape {
	if n := len(c.Salt); n <= 20 || n > 26 || len(bytes.Trim(c.Salt, "0123456789abcdefghijklmnopqrstuvwxyz")) > 0 {
		return shape{c.Iterations, anyBytes, n}
	}
	return shape{iterations: c.Iterations, kind: ofKafka}
}

// before orders shapes that are equally usual, so that every node prefers the same one.
func (s shape) before(o shape) bool {
	return cmp.Or(cmp.Compare(s.iterations, o.iterations), cmp.Compare(s.kind, o.kind), cmp.Compare(s.size, o.size)) < 0
}

// credential returns the credential of a user. If there is none, known is false and the credential is made up.
func (u *Users) credential(user string, m metadata.ScramMechanism) (c *metadata.ScramCredential, known bool) {
	made := u.madeUp(user, m) // also for users that exist: it takes time
	if c = u.img.ScramCredential(user, m); c != nil {
		return c, true
	}
	return made, false
}

// madeUp returns a credential that no password fits. It follows from the user's name and the secret of the nodes.
func (u *Users) madeUp(user string, m metadata.ScramMechanism) *metadata.ScramCredential {
	secret := u.img.LoginSecret()
	if len(secret) == 0 { // there are no users that could be told from others
		secret = []byte(u.img.ClusterID())
	}
	seed := sign(metadata.ScramSHA512, secret, []byte(m.String()+"\x00"+user))
	s, ok := u.usual[m]
	if !ok {
		s = shape{iterations: DefaultIterations}
	}
	return &metadata.ScramCredential{
		User: user, Mechanism: m, Salt: s.drawSalt(seed), Iterations: s.iterations,
		StoredKey: sign(m, seed, []byte("stored")), ServerKey: sign(m, seed, []byte("server")),
	}
}

// drawSalt makes a salt of a seed as others are drawn at random, so that nothing in it tells them apart.
func (s shape) drawSalt(seed []byte) []byte {
	seed = sign(metadata.ScramSHA512, seed, []byte("salt"))
	if s.kind == ofKafka {
		n := new(big.Int).SetBytes(seed[:17])
		return n.Rsh(n, 6).Append(nil, 36)
	}
	var salt []byte
	for ; len(salt) < s.size; seed = sign(metadata.ScramSHA512, seed, []byte("salt")) {
		salt = append(salt, seed...)
	}
	return salt[:s.size]
}

// knows reports whether a password fits one of the user's credentials, without hashing it: it was right before.
func (u *Users) knows(user string, password []byte) bool {
	var of []*metadata.ScramCredential
	for _, m := range metadata.ScramMechanisms {
		of = append(of, u.img.ScramCredential(user, m))
	}
	return u.proven.has(password, of)
}

// checkPassword reports whether a password fits one of the user's credentials. A wrong one is hashed as many times for every user. A right one is not, because
// clients wait for that, and who has it learns nothing from the time.
func (u *Users) checkPassword(user string, password []byte) bool {
	if u.knows(user, password) {
		return true
	}
	text := string(password)
	for _, m := range metadata.ScramMechanisms {
		c, known := u.credential(user, m)
		stored, _ := Keys(m, u.hash(m, text, c.Salt, int(c.Iterations)))
		if hmac.Equal(stored, c.StoredKey) && known {
			u.proven.add(password, c)
			return true
		}
		if more := u.most - int(c.Iterations); more > 0 {
			u.hash(m, text, c.Salt, more)
		}
	}
	return false
}

// Has reports whether a user has a credential of any mechanism.
func (u *Users) Has(user string) bool { return u.img.HasUser(user) }

// Deleted reports whether a user may have been deleted since earlier, even if it was made again: it has none of its credentials of then.
func (u *Users) Deleted(user string, earlier *Users) bool {
	return !u.Has(user) || earlier.Has(user) && !u.img.KeepsUser(earlier.img, user)
}
