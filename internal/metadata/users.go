package metadata

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"slices"

	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// ScramMechanism is Kafka's number of a mechanism whose credentials are kept.
type ScramMechanism int32

// The mechanisms of SCRAM.
const (
	ScramSHA256 ScramMechanism = 1
	ScramSHA512 ScramMechanism = 2
)

// ScramMechanisms has each of them.
var ScramMechanisms = []ScramMechanism{ScramSHA256, ScramSHA512}

// String returns the name that clients use.
func (m ScramMechanism) String() string {
	switch m {
	case ScramSHA256:
		return "SCRAM-SHA-256"
	case ScramSHA512:
		return "SCRAM-SHA-512"
	}
	return fmt.Sprintf("SCRAM mechanism %d", int32(m))
}

// KeySize is the size of the keys of the mechanism's credentials, 0 if there is no such mechanism.
func (m ScramMechanism) KeySize() int {
	switch m {
	case ScramSHA256:
		return sha256.Size
	case ScramSHA512:
		return sha512.Size
	}
	return 0
}

// ScramCredential is what a user's password is checked with in one mechanism (RFC 5802). The password does not follow from it.
type ScramCredential struct {
	User       string
	Mechanism  ScramMechanism
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int32

	hash uint64
}

// ScramCredentials are those of all users, sorted by user and mechanism.
func (i *Image) ScramCredentials() []*ScramCredential { return i.credentials }

// ScramCredential returns nil if the user has none for the mechanism.
func (i *Image) ScramCredential(user string, m ScramMechanism) *ScramCredential {
	if n, ok := i.findCredential(user, m); ok {
		return i.credentials[n]
	}
	return nil
}

// HasUser reports whether a user has a credential of any mechanism.
func (i *Image) HasUser(name string) bool {
	return slices.ContainsFunc(ScramMechanisms, func(m ScramMechanism) bool { return i.ScramCredential(name, m) != nil })
}

// KeepsUser reports whether a user has one of the credentials that it had in an earlier image.
func (i *Image) KeepsUser(earlier *Image, name string) bool {
	return slices.ContainsFunc(ScramMechanisms, func(m ScramMechanism) bool {
		now, before := i.ScramCredential(name, m), earlier.ScramCredential(name, m)
		return now != nil && before != nil && now.hash == before.hash
	})
}

// LoginSecret is a random value that all nodes share. It comes with the first credential; nil before.
func (i *Image) LoginSecret() []byte { return i.loginSecret }

func (i *Image) findCredential(user string, m ScramMechanism) (int, bool) {
	return slices.BinarySearchFunc(i.credentials, user, func(c *ScramCredential, user string) int {
		return cmp.Or(cmp.Compare(c.User, user), cmp.Compare(c.Mechanism, m))
	})
}

// changeCredential sets a credential, or removes it if the record has no keys.
func (d *Draft) changeCredential(r *metadatav1.ScramCredential) {
	if !d.cloned.credentials {
		d.img.credentials, d.cloned.credentials = slices.Clone(d.img.credentials), true
	}
	changed := &ScramCredential{
		User: r.GetUser(), Mechanism: ScramMechanism(r.GetMechanism()), Salt: r.GetSalt(), StoredKey: r.GetStoredKey(), ServerKey: r.GetServerKey(),
		Iterations: r.GetIterations(),
	}
	at, found := d.img.findCredential(changed.User, changed.Mechanism)
	if found {
		d.img.credentialsDigest -= d.img.credentials[at].hash
		d.img.credentials = slices.Delete(d.img.credentials, at, at+1)
	}
	removed := len(changed.StoredKey) == 0
	d.delta.touchUser(changed.User, removed && !d.img.HasUser(changed.User))
	if removed {
		return
	}
	if d.withDigests {
		changed.hash = hashCredential(changed)
		d.img.credentialsDigest += changed.hash
	}
	d.img.credentials = slices.Insert(d.img.credentials, at, changed)
}

// Record returns the record that sets the credential.
func (c *ScramCredential) Record() *Record {
	return &Record{Kind: &metadatav1.Record_ScramCredential{ScramCredential: &metadatav1.ScramCredential{
		User: c.User, Mechanism: metadatav1.ScramMechanism(c.Mechanism), Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations,
	}}}
}

// RemovedCredentialRecord returns the record that removes a credential.
func RemovedCredentialRecord(user string, m ScramMechanism) *Record {
	return (&ScramCredential{User: user, Mechanism: m}).Record()
}

// LoginSecretRecord returns the record that sets the secret.
func LoginSecretRecord(secret []byte) *Record {
	return &Record{Kind: &metadatav1.Record_LoginSecret{LoginSecret: &metadatav1.LoginSecret{Secret: secret}}}
}

func checkCredentialRecord(c *metadatav1.ScramCredential) error {
	if err := checkText("user name", c.GetUser()); err != nil {
		return err
	}
	size := ScramMechanism(c.GetMechanism()).KeySize()
	stored, server := len(c.GetStoredKey()), len(c.GetServerKey())
	switch {
	case size == 0:
		return errors.New("the credential has no mechanism")
	case stored == 0 && server == 0 && len(c.GetSalt()) == 0 && c.GetIterations() == 0: // it is removed
		return nil
	case stored != size || server != size || c.GetIterations() <= 0:
		return fmt.Errorf("invalid credential with keys of %d and %d bytes and %d iterations", stored, server, c.GetIterations())
	}
	return nil
}

func hashCredential(u *ScramCredential) uint64 {
	c := make(hashInput, 0, 256)
	c.kind("credential")
	c.str(1, u.User)
	c.num(2, int64(u.Mechanism))
	c.str(3, string(u.Salt))
	c.str(4, string(u.StoredKey))
	c.str(5, string(u.ServerKey))
	c.num(6, int64(u.Iterations))
	return c.sum()
}

// diffCredentials touches the users whose credentials differ.
func diffCredentials(d *Delta, from, to *Image) {
	only := func(a, b *Image) {
		for _, c := range a.credentials {
			if old := b.ScramCredential(c.User, c.Mechanism); old == nil || old.hash != c.hash {
				d.touchUser(c.User, from.HasUser(c.User) && !to.KeepsUser(from, c.User))
			}
		}
	}
	only(to, from)
	only(from, to)
}

func (i *Image) credentialRecords(yield func(*Record) bool) bool {
	if len(i.loginSecret) > 0 && !yield(LoginSecretRecord(i.loginSecret)) {
		return false
	}
	for _, c := range i.credentials {
		if !yield(c.Record()) {
			return false
		}
	}
	return true
}

// setLoginSecret keeps a copy, because the bytes of a record belong to its entry.
func (d *Draft) setLoginSecret(r *metadatav1.LoginSecret) {
	d.img.loginSecret = bytes.Clone(r.GetSecret())
	d.delta.Cluster = true
}
