package sasl

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"hash"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// DefaultIterations is how often a password is hashed if nobody says how often.
const DefaultIterations = 4096

func newHash(m metadata.ScramMechanism) func() hash.Hash {
	if m == metadata.ScramSHA512 {
		return sha512.New
	}
	return sha256.New
}

func digest(m metadata.ScramMechanism, b []byte) []byte {
	h := newHash(m)()
	h.Write(b)
	return h.Sum(nil)
}

func sign(m metadata.ScramMechanism, key, text []byte) []byte {
	h := hmac.New(newHash(m), key)
	h.Write(text)
	return h.Sum(nil)
}

// Keys returns the keys of a credential, given the salted password, which is as good as the password and is not kept.
func Keys(m metadata.ScramMechanism, salted []byte) (stored, server []byte) {
	return digest(m, sign(m, salted, []byte("Client Key"))), sign(m, salted, []byte("Server Key"))
}

// NewSalt draws a salt as Kafka's tools do: that of a user shall not stand out.
func NewSalt() []byte { return shape{kind: ofKafka}.drawSalt([]byte(rand.Text())) }

// Salted hashes a password. The result is as good as the password for who wants to log in.
func Salted(m metadata.ScramMechanism, password string, salt []byte, iterations int) []byte {
	key, err := pbkdf2.Key(newHash(m), password, salt, iterations, m.KeySize())
	if err != nil { // only for sizes that FIPS forbids, where no login may pass
		return make([]byte, m.KeySize())
	}
	return key
}

// NewCredential makes a credential of a password. Without a salt it draws one.
func NewCredential(user string, m metadata.ScramMechanism, password string, salt []byte, iterations int32) (*metadata.ScramCredential, error) {
	if m.KeySize() == 0 || user == "" || password == "" || iterations <= 0 {
		return nil, fmt.Errorf("sasl: cannot create a credential for user %q with %v and %d iterations", user, m, iterations)
	}
	if len(salt) == 0 {
		salt = NewSalt()
	}
	c := &metadata.ScramCredential{User: user, Mechanism: m, Salt: salt, Iterations: iterations}
	c.StoredKey, c.ServerKey = Keys(m, Salted(m, password, salt, int(iterations)))
	return c, nil
}
