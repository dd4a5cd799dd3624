package listener

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// TLS on a plaintext port, and plaintext and HTTP on one with TLS, end at once, and the log names what came.
func TestWrongProtocolsEndAtOnce(t *testing.T) {
	for _, tt := range []struct {
		secure    bool
		say, want string
	}{
		{false, "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", "TLS: this port is plaintext"},
		{false, "GET / HTTP/1.1\r\n\r\n", "HTTP: this is the Kafka port"},
		{false, "\x00\x00\x02\x04\x60\x82\x02\x00\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00", "Kerberos token without SaslHandshake"},
		{true, "GET / HTTP/1.1\r\n\r\n", "HTTP: this is the Kafka port"},
		{true, string(request(keyEcho, "hello")), "Kafka protocol without TLS: the client needs security.protocol=SSL"},
	} {
		open := overTCP
		if tt.secure {
			open = overTLS
		}
		f := open(t, nil)
		c := f.dial()
		if s, ok := c.(*tls.Conn); ok {
			c = s.NetConn()
		}
		send(t, c, []byte(tt.say))
		c.SetReadDeadline(time.Now().Add(20 * time.Second)) // before frameGrace ends it
		if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%q: the connection stays open", tt.say[:4])
		}
		c.Close()
		f.stop()
		if !strings.Contains(f.log.String(), tt.want) {
			t.Errorf("%q: the log lacks %q: %s", tt.say[:4], tt.want, f.log.String())
		}
	}
	if got := (&Endpoint{SASL: true}).guessPlain(request(keyEcho, "hello")); !strings.HasSuffix(got, "security.protocol=SASL_SSL") {
		t.Errorf("a client without TLS on a port with logins is told %q", got)
	}
}

func TestAWithheldCertificateIsExplained(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	k := tlsKeys(t)
	config := k.server.Clone()
	config.ClientAuth = tls.RequireAnyClientCert
	f := start(t, Port{ln, &Endpoint{Name: "SSL", TLS: func() *tls.Config { return config }}}, nil, nil)
	c, err := tls.Dial("tcp", ln.Addr().String(), k.ca.Trust())
	if err != nil {
		t.Fatal(err)
	}
	io.Copy(io.Discard, c.NetConn()) // the node logs before it closes the connection
	c.Close()
	f.stop()
	if !strings.Contains(f.log.String(), "RSA-PSS") {
		t.Errorf("the log lacks the possible causes: %s", f.log.String())
	}
}

// The name of a certificate is the user of the connection; one that names nobody is not let in.
func TestUserOfACertificate(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	k := tlsKeys(t)
	config := k.server.Clone()
	config.ClientAuth, config.ClientCAs = tls.VerifyClientCertIfGiven, k.client.RootCAs
	at := &Endpoint{Name: "SSL", TLS: func() *tls.Config { return config }, User: func(s *tls.ConnectionState) (string, error) {
		switch {
		case len(s.PeerCertificates) == 0:
			return "", nil
		case s.PeerCertificates[0].Subject.CommonName == "nobody":
			return "", errors.New("nobody")
		}
		return s.PeerCertificates[0].Subject.CommonName, nil
	}}
	f := start(t, Port{ln, at}, nil, nil)
	defer f.stop()
	for name, want := range map[string]string{"ada": "ada", "nobody": "", "": ""} {
		config := k.ca.Trust()
		if name != "" {
			config = k.ca.Trust(k.ca.Client(name))
		}
		c, err := tls.Dial("tcp", ln.Addr().String(), config)
		if err != nil {
			t.Fatal(err)
		}
		send(t, c, request(keyLater, "x"))
		if name == "nobody" {
			expectClosed(t, c)
			c.Close()
			continue
		}
		slot := <-f.h.later
		if got := slot.Client().User(); got != want || slot.Client().Endpoint() != at {
			t.Errorf("the user is %q, want %q", got, want)
		}
		slot.Done()
		slot.Client().Flush()
		expect(t, c, "x")
		c.Close()
	}
}

// A client that does not get on with its handshake is closed after 10 s, also if it sends a byte now and then, and at once when the server stops.
func TestStalledHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := tlsKeys(t)
		n := vnet.New(nil)
		defer n.Close()
		ln, err := n.Host("server").Listen(t.Context(), "tcp", ":9093")
		if err != nil {
			t.Fatal(err)
		}
		f := start(t, Port{ln, &Endpoint{Name: "SSL", TLS: func() *tls.Config { return k.server }}}, nil, func() (net.Conn, error) {
			return n.Host("client").DialContext(t.Context(), "tcp", "server:9093")
		})
		c := f.dial()
		began := time.Now()
		go func() {
			for _, b := range []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\x00\x00\x00") {
				if _, err := c.Write([]byte{b}); err != nil {
					return
				}
				time.Sleep(time.Second)
			}
		}()
		if _, err := io.ReadAll(c); err != nil && !errors.Is(err, io.EOF) {
			t.Log(err)
		}
		if d := time.Since(began); d < handshakeTime || d > handshakeTime+time.Second {
			t.Errorf("closed after %v, want %v", d, handshakeTime)
		}
		c.Close()
		time.Sleep(10 * time.Second)
		idle := f.dial()
		synctest.Wait()
		began = time.Now()
		f.stop()
		if d := time.Since(began); d > time.Second {
			t.Errorf("a stop takes %v beside an unfinished handshake", d)
		}
		idle.Close()
	})
}
