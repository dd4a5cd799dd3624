package sasl

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// scram is a login with SCRAM (RFC 5802), without channel binding. The client names itself and a nonce; the server adds its own nonce, and says how the
// password is hashed; the client proves that it has it, and the server that it knows the user.
type scram struct {
	users     func() *Users
	mechanism metadata.ScramMechanism

	// These are there after the first message.
	user       string
	credential *metadata.ScramCredential
	header     string // of the first message: whether channels are bound, and the authorization id
	exchanged  string // the rest of the first message, and the answer
	nonce      string // the client's and the server's
}

func (s *scram) next(token []byte) ([]byte, string, error) {
	if !utf8.Valid(token) {
		return nil, "", &Refused{User: s.user, Why: "the SCRAM message is not valid UTF-8"}
	}
	if s.credential == nil {
		reply, err := s.first(string(token))
		return reply, "", err
	}
	reply, err := s.final(string(token))
	return reply, s.user, err
}

// first reads "n,,n=user,r=nonce". Extensions may follow, and count as part of the message alone.
func (s *scram) first(message string) ([]byte, error) {
	malformed := &Refused{Why: "malformed SCRAM client-first message"}
	binding, rest, _ := strings.Cut(message, ",")
	as, bare, ok := strings.Cut(rest, ",")
	if !ok || binding != "n" && binding != "y" {
		return nil, malformed
	}
	s.header = message[:len(message)-len(bare)]
	fields := strings.SplitN(bare, ",", 3)
	if len(fields) < 2 {
		return nil, malformed
	}
	name, named := strings.CutPrefix(fields[0], "n=")
	nonce, has := strings.CutPrefix(fields[1], "r=")
	user, valid := saslName(name)
	if !named || !has || !valid || user == "" || !printable(nonce) {
		return nil, malformed
	}
	if as != "" {
		if as, named = strings.CutPrefix(as, "a="); !named {
			return nil, malformed
		}
		if as, valid = saslName(as); !valid || as != "" && as != user {
			return nil, &Refused{User: user, Why: "the authorization id differs from the authenticated user"}
		}
	}
	s.user = user
	s.credential, _ = s.users().credential(user, s.mechanism)
	s.nonce = nonce + rand.Text()
	answer := "r=" + s.nonce + ",s=" + base64.StdEncoding.EncodeToString(s.credential.Salt) + ",i=" + strconv.Itoa(int(s.credential.Iterations))
	s.exchanged = bare + "," + answer
	return []byte(answer), nil
}

// final reads "c=header,r=nonce,p=proof", with extensions before the proof.
func (s *scram) final(message string) ([]byte, error) {
	refuse := func(why string) ([]byte, error) { return nil, &Refused{User: s.user, Why: why} }
	at := strings.LastIndex(message, ",p=")
	if at < 0 {
		return refuse("the SCRAM client-final message has no proof")
	}
	fields := strings.SplitN(message[:at], ",", 3)
	proof, err := base64.StdEncoding.DecodeString(message[at+len(",p="):])
	if err != nil || len(fields) < 2 {
		return refuse("malformed SCRAM client-final message")
	}
	if fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(s.header)) {
		return refuse("the SCRAM client-final message does not repeat the GS2 header of the first message")
	}
	// librdkafka before 2.6.1 puts its own nonce in front once more.
	if nonce, ok := strings.CutPrefix(fields[1], "r="); !ok || !strings.HasSuffix(nonce, s.nonce) {
		return refuse("the SCRAM nonce does not match")
	}
	exchanged := []byte(s.exchanged + "," + message[:at])
	// The proof is the client's key, covered by a signature that only who knows the stored key can make.
	signature := sign(s.mechanism, s.credential.StoredKey, exchanged)
	if len(proof) != len(signature) {
		return refuse("the SCRAM proof has the wrong size")
	}
	subtle.XORBytes(proof, proof, signature)
	right := hmac.Equal(digest(s.mechanism, proof), s.credential.StoredKey)
	now, known := s.users().credential(s.user, s.mechanism) // the user may have another password since the first message
	if !right || !known || !hmac.Equal(now.StoredKey, s.credential.StoredKey) {
		return refuse(wrongPassword)
	}
	verifier := sign(s.mechanism, s.credential.ServerKey, exchanged)
	return append([]byte("v="), base64.StdEncoding.EncodeToString(verifier)...), nil
}

// saslName reads a name in which "," and "=" are written as "=2C" and "=3D".
func saslName(s string) (string, bool) {
	if strings.Contains(s, "\x00") || strings.Count(s, "=") != strings.Count(s, "=2C")+strings.Count(s, "=3D") {
		return "", false
	}
	return strings.ReplaceAll(strings.ReplaceAll(s, "=2C", ","), "=3D", "="), true
}

// printable reports whether s can be a nonce.
func printable(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < 0x21 || r > 0x7e })
}
