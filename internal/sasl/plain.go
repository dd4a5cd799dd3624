package sasl

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"unicode/utf8"
)

// plain is a login with PLAIN: one token, which has an authorization id, the user and the password, each ended by a zero byte but the last.
type plain struct {
	s     *Server
	named bool // the password was right, and one of Server.Passwords
}

func (p *plain) next(token []byte) ([]byte, string, error) {
	user, password, err := readPlain(token)
	if err != nil {
		return nil, "", err
	}
	if !p.s.CheckPassword(user, password) {
		return nil, "", &Refused{User: user, Why: wrongPassword}
	}
	p.named = p.s.named(user, password)
	return []byte{}, user, nil
}

// wrongPassword is why most logins are refused.
const wrongPassword = "there is no such user, or the password is wrong"

// hashes reports whether next has to hash the password.
func (p *plain) hashes(token []byte) bool {
	user, password, err := readPlain(token)
	return err == nil && p.s.Hashes(user, password)
}

func readPlain(token []byte) (user string, password []byte, err error) {
	parts := bytes.SplitN(token, []byte{0}, 4)
	if len(parts) != 3 || !utf8.Valid(token) {
		return "", nil, &Refused{Why: "malformed PLAIN message: expected an authorization id, a user name and a password in UTF-8"}
	}
	as, user, password := string(parts[0]), string(parts[1]), parts[2]
	switch {
	case user == "" || len(password) == 0:
		return "", nil, &Refused{User: user, Why: "the user name or password is empty"}
	case as != "" && as != user:
		return "", nil, &Refused{User: user, Why: "the authorization id differs from the authenticated user"}
	}
	return user, password, nil
}

// Hashes reports whether CheckPassword has to hash a password, which takes milliseconds.
func (s *Server) Hashes(user string, password []byte) bool {
	return !s.named(user, password) && !s.Users().knows(user, password)
}

// CheckPassword checks the password of a user as PLAIN does.
func (s *Server) CheckPassword(user string, password []byte) bool {
	return user != "" && len(password) > 0 && (s.named(user, password) || s.Users().checkPassword(user, password))
}

// named reports whether the node's own settings name a password.
func (s *Server) named(user string, password []byte) bool {
	want, ok := s.Passwords[user]
	return equalTexts([]byte(want), password) && ok // in this order: the comparison takes time
}

// equalTexts takes as long wherever the texts differ, and whatever their lengths.
func equalTexts(a, b []byte) bool {
	x, y := sha256.Sum256(a), sha256.Sum256(b)
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
