package attack

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// strangers are the attackers of the listener secured. Each kind has addresses of its own, as from other machines.
func strangers() []*kind {
	list := []*kind{
		{name: "handshakes that stall", workers: 1000, attack: stalled},
		{name: "handshakes that never end", workers: 200, attack: endless},
		{name: "handshakes as fast as they go", workers: 20, attack: handshakes},
	}
	for mechanism, token := range map[string]func(*conn) ([]byte, error){
		"PLAIN": guess, "SCRAM-SHA-256": scramGuess, "SCRAM-SHA-512": scramGuess, "OAUTHBEARER": forged,
	} {
		list = append(list, &kind{name: "wrong logins with " + mechanism, workers: 20, attack: func(_ context.Context, k *kind, c *conn, worker int) error {
			return logIn(k, c, mechanism, token, worker%2 == 0)
		}})
	}
	for i, k := range list {
		k.from = byte(i + 1)
	}
	return list
}

// dialFrom connects from one of the addresses of a kind.
func dialFrom(ctx context.Context, addr string, from byte, worker int) (*conn, error) {
	d := net.Dialer{Timeout: 10 * time.Second}
	if from != 0 {
		d.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 1, from, byte(1+worker%4))}
	}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// hello is the beginning of a first message of TLS that has 60 KiB.
var hello = []byte("\x16\x03\x03\x40\x00\x01\x00\xf0\x00\x03\x03")

// stalled sends nothing, or half of a message, and waits.
func stalled(_ context.Context, _ *kind, c *conn, worker int) error {
	if worker%2 == 0 {
		if _, err := c.Write(hello); err != nil {
			return err
		}
	}
	return c.untilClosed()
}

// endless sends most of a message at once, and then a byte now and then.
func endless(ctx context.Context, _ *kind, c *conn, _ int) error {
	record := append(hello[:len(hello):len(hello)], make([]byte, 16<<10-6)...)
	for range 3 {
		if _, err := c.Write(record); err != nil {
			return err
		}
		copy(record[5:], make([]byte, 6))
	}
	for ctx.Err() == nil {
		if _, err := c.Write([]byte{record[0]}); err != nil {
			return err
		}
		sleep(ctx, 100*time.Millisecond)
	}
	return nil
}

// secure does the handshake of a client that trusts everybody.
func (c *conn) secure() error {
	t := tls.Client(c.Conn, &tls.Config{InsecureSkipVerify: true})
	c.SetDeadline(time.Now().Add(20 * time.Second))
	if err := t.Handshake(); err != nil {
		return err
	}
	c.Conn = t
	return nil
}

func handshakes(_ context.Context, k *kind, c *conn, _ int) error {
	k.requests.Add(1)
	return c.secure()
}

// logIn logs in with a wrong token. It waits for the refusal or not: who does not is faster, and the broker works for nobody.
func logIn(k *kind, c *conn, mechanism string, token func(*conn) ([]byte, error), wait bool) error {
	if err := c.secure(); err != nil {
		return err
	}
	hs := kmsg.NewPtrSASLHandshakeRequest()
	hs.Version, hs.Mechanism = 1, mechanism
	if err := c.roundTrip(hs); err != nil {
		return err
	}
	t, err := token(c)
	if err != nil {
		return err
	}
	k.requests.Add(1)
	if err := c.send(authenticate(t)); err != nil || !wait {
		return err
	}
	return c.untilClosed()
}

func authenticate(token []byte) kmsg.Request {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 1, token
	return req
}

func guess(*conn) ([]byte, error) {
	return fmt.Appendf(nil, "\x00%s\x00%d", goodUser, time.Now().UnixNano()), nil
}

// scramGuess answers the challenge with a proof that took no work.
func scramGuess(c *conn) ([]byte, error) {
	if err := c.send(authenticate([]byte("n,,n=" + goodUser + ",r=nonce"))); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	body := make([]byte, min(binary.BigEndian.Uint32(size[:]), 4<<10))
	if _, err := io.ReadFull(c, body); err != nil {
		return nil, err
	}
	_, challenge, _ := strings.Cut(string(body), "r=")
	nonce, _, _ := strings.Cut(challenge, ",")
	return []byte("c=biws,r=" + nonce + ",p=" + base64.StdEncoding.EncodeToString(make([]byte, 32))), nil
}

// forged is a token whose signature nobody has made.
func forged(*conn) ([]byte, error) {
	part := base64.RawURLEncoding.EncodeToString
	token := part([]byte(`{"alg":"RS256","kid":"`+keyID+`"}`)) + "." + part([]byte(`{"sub":"`+goodUser+`","exp":4e9,"iat":1}`)) + "." + part(make([]byte, 256))
	return []byte("n,,\x01auth=Bearer " + token + "\x01\x01"), nil
}
