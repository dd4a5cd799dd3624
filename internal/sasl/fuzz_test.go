package sasl

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// serverForStrangers offers all mechanisms, and knows no password or token that a test could come upon.
func serverForStrangers(t testing.TB) *Server {
	s := serverOf(usersWith(t, 1, "alice=a long password that is not in the corpus"))
	s.Mechanisms = offer(append([]string{OAuthBearer}, Mechanisms...)...)
	s.Tokens = func(string) (string, int64, error) { return "", 0, errors.New("it is not valid") }
	return s
}

// stranger sends two messages. NONCE in the second one stands for the nonce of SCRAM that the server has answered with.
func stranger(t *testing.T, s *Server, mechanism string, first, second []byte) {
	t.Helper()
	l := s.Begin()
	if err := l.Handshake(mechanism); err != nil {
		t.Fatal(err)
	}
	sent := 0 // the proof of SCRAM covers the first message too
	send := func(message []byte) (reply []byte, err error) {
		t.Helper()
		done := false
		used := alloctest.Bytes(func() {
			l.Hashes(message)
			reply, done, err = l.Next(message)
		})
		sent += len(message)
		if used > alloctest.Allowed(sent) {
			t.Errorf("%s: %d bytes of memory for %d, with %.40q", mechanism, used, sent, message)
		}
		if len(reply) > len(message)+200 {
			t.Errorf("%s: %d bytes of answer to the %d of %.40q", mechanism, len(reply), len(message), message)
		}
		if done || l.User() != "" {
			t.Errorf("%s: %.200q and %.200q log %q in", mechanism, first, second, l.User())
		}
		return reply, err
	}
	if reply, err := send(first); err == nil {
		nonce, _, _ := bytes.Cut(bytes.TrimPrefix(reply, []byte("r=")), []byte(","))
		_, _ = send(bytes.Replace(second, []byte("NONCE"), nonce, 1))
	}
}

// FuzzLogin: no messages of strangers log anybody in, end the process, or take much memory.
func FuzzLogin(f *testing.F) {
	s := serverForStrangers(f)
	for _, message := range []string{
		"n,,\x01auth=Bearer x\x01\x01", "n,a=alice,\x01a=b\x01auth=bearer x\x01\x01", "\x00alice\x00x", "n,,n=alice,r=x", "n,a=alice,n=alice,r=x,y=z", "c=biws,r=x,p=AAAA", "y,,n=a=2Cb,r=x",
	} {
		for mechanism := range s.Mechanisms() {
			f.Add(uint8(mechanism), []byte(message), []byte("c=biws,r=NONCE,p=AAAA"))
		}
	}
	f.Fuzz(func(t *testing.T, mechanism uint8, first, second []byte) {
		stranger(t, s, s.Mechanisms()[int(mechanism)%len(s.Mechanisms())], first, second)
	})
}

// Each part of each message is very long, or there are very many parts. A fuzzer does not get to such sizes.
func TestLongMessagesTakeLittleMemory(t *testing.T) {
	s := serverForStrangers(t)
	for _, mechanism := range s.Mechanisms() {
		for _, filler := range []string{"x", ",", "\x00", "\x01", "=2C", "\xff"} {
			long := strings.NewReplacer("*", strings.Repeat(filler, 128<<10/len(filler))).Replace
			for _, first := range []string{
				"*", "*\x00a\x00b", "\x00*\x00b", "\x00a\x00*", "n,,\x01*\x01", "n,,\x01auth=Bearer *\x01\x01", "n,a=*,\x01auth=Bearer x\x01\x01",
				"n,,n=*,r=x", "n,,n=a,r=*", "n,,n=a,r=x,*", "n,a=*,n=*,r=x", "n,,n=a,r=x",
			} {
				for _, second := range []string{"c=biws,r=NONCE,p=AAAA", "c=biws,r=NONCE,*,p=AAAA", "c=biws,r=NONCE,p=*"} {
					stranger(t, s, mechanism, []byte(long(first)), []byte(long(second)))
				}
			}
		}
	}
}
