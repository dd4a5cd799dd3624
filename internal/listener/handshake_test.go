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

	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// secureBubble starts a listener with TLS on a virtual network. dial connects from a host, without a handshake.
func secureBubble(t *testing.T, change func(*Options)) (f *fixture, dial func(host string) net.Conn) {
	k, n := tlsKeys(t), vnet.New(nil)
	t.Cleanup(n.Close)
	ln, err := n.Host("server").Listen(t.Context(), "tcp", ":9093")
	if err != nil {
		t.Fatal(err)
	}
	f = start(t, Port{ln, &Endpoint{Name: "SSL", TLS: func() *tls.Config { return k.server }}}, change, nil)
	return f, func(host string) net.Conn {
		c, err := n.Host(host).DialContext(t.Context(), "tcp", "server:9093")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
}

// open reports whether the other side has not closed a connection.
func open(c net.Conn) bool {
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// Handshakes that wait for their clients give way when they are too many: those of the address that has most of them. Others go on.
func TestStalledHandshakesGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const most = 10
		f, dial := secureBubble(t, func(o *Options) { o.Memory = memory.New(most * handshakeBytes) })
		defer f.stop()
		var greedy []net.Conn
		modest := []net.Conn{dial("modest"), dial("modest")}
		for i := range 3 * most {
			c := dial("greedy")
			if i%2 == 0 {
				send(t, c, []byte("\x16\x03\x01\x02\x00\x01"))
			}
			greedy = append(greedy, c)
		}
		time.Sleep(handshakePatience / 2)
		for _, c := range greedy {
			if !open(c) {
				t.Fatal("a handshake was ended at once")
			}
		}
		time.Sleep(handshakePatience + tickTime)
		left := 0
		for _, c := range greedy {
			if open(c) {
				left++
			}
		}
		if left != most-len(modest) || !open(modest[0]) || !open(modest[1]) {
			t.Errorf("%d of the greedy client's handshakes are left, want %d beside those of the modest one: %v, %v", left, most-len(modest), open(modest[0]), open(modest[1]))
		}
		if n := strings.Count(f.log.String(), "stalled TLS handshakes"); n != 1 {
			t.Errorf("%d lines in the log:\n%s", n, f.log)
		}
		if open(greedy[0]) || !open(greedy[len(greedy)-1]) {
			t.Error("the oldest do not go first")
		}
	})
}

// What a client sends before the end of its handshake, beyond what one needs, is memory of the account.
func TestHandshakesTakeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		account := memory.New(1 << 20)
		f, dial := secureBubble(t, func(o *Options) { o.Memory = account })
		defer f.stop()
		record := append([]byte("\x16\x03\x03\x40\x00\x01\x00\xf0\x00"), make([]byte, 16<<10-4)...) // the beginning of a hello of 60 KiB
		next := append([]byte("\x16\x03\x03\x40\x00"), make([]byte, 16<<10)...)
		c := dial("client")
		send(t, c, record)
		send(t, c, next)
		synctest.Wait()
		if used, want := account.Used(), int64(len(record)+len(next)-handshakeFree); used != want {
			t.Errorf("%d bytes are taken, want %d", used, want)
		}
		account.Force(account.Limit())
		if _, err := c.Write(next); err != nil {
			t.Fatal(err)
		}
		_ = c.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("without memory the handshake goes on")
		}
		synctest.Wait()
		if used := account.Used() - account.Limit(); used != 0 {
			t.Errorf("%d bytes are left", used)
		}
	})
}
