package listener

import (
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// TestSilentConnectionsGiveWay: connections that have taken all places and sent no request do not keep others out. Those that
// have sent a request stay.
func TestSilentConnectionsGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, func(o *Options) { o.Limits.Connections = 3 })
		defer f.stop()
		client := f.dial()
		defer client.Close()
		send(t, client, request(keyEcho, "hello"))
		expect(t, client, "hello")
		for range 2 {
			defer f.dial().Close()
		}
		time.Sleep(time.Minute) // nobody needs their places
		begin := time.Now()
		other := f.dial()
		defer other.Close()
		send(t, other, request(keyEcho, "late"))
		expect(t, other, "late")
		if d := time.Since(begin); d > 3*time.Second {
			t.Errorf("waited for %v", d)
		}
		send(t, client, request(keyEcho, "still here"))
		expect(t, client, "still here")
	})
}

// Where clients log in, those that have not done so give way too, whatever they have sent before.
func TestStrangersGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := vnet.New(nil)
		defer n.Close()
		ln, err := n.Host("server").Listen(t.Context(), "tcp", ":9092")
		if err != nil {
			t.Fatal(err)
		}
		f := start(t, Port{ln, &Endpoint{Name: "SASL_PLAINTEXT", SASL: true}}, func(o *Options) { o.Limits.Connections = 3 }, func() (net.Conn, error) {
			return n.Host("client").DialContext(t.Context(), "tcp", "server:9092")
		})
		defer f.stop()
		var all []net.Conn
		for i := range 3 {
			c := f.dial()
			defer c.Close()
			send(t, c, request(keyLater, "hello"))
			slot := <-f.h.later
			if i == 0 {
				slot.Client().MarkAuthenticated()
			}
			slot.Done()
			slot.Client().Flush()
			expect(t, c, "hello")
			all = append(all, c)
		}
		for range 12 { // nobody needs their places
			time.Sleep(5 * time.Second)
			for _, c := range all[1:] {
				send(t, c, request(keyEcho, "still a stranger"))
				expect(t, c, "still a stranger")
			}
		}
		other := f.dial()
		defer other.Close()
		send(t, other, request(keyEcho, "late"))
		expect(t, other, "late")
		send(t, all[0], request(keyEcho, "still here"))
		expect(t, all[0], "still here")
		expectClosed(t, all[1])
	})
}

// TestSilentConnectionsAreFew: of more silent connections than their share of the memory allows, the oldest are closed.
func TestSilentConnectionsAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stay = 8
		f := inBubble(t, func(o *Options) { o.Memory = memory.New(4 * stay * silentBytes) })
		defer f.stop()
		var all []net.Conn
		for range stay + 3 {
			c := f.dial()
			defer c.Close()
			all = append(all, c)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Minute)
		for i, c := range all {
			c.SetReadDeadline(time.Now().Add(time.Millisecond))
			_, err := c.Read(make([]byte, 1))
			if open := isTimeout(err); open != (i >= 3) {
				t.Errorf("connection %d is open: %v", i, open)
			}
		}
	})
}

// What a TLS handshake has waited for its turn does not count as silence.
func TestWhoIsSilent(t *testing.T) {
	const now = 100
	late, soon := now-ticks(silentGrace)-1, now-ticks(silentGrace)
	for _, tt := range []struct {
		what             string
		sasl             bool
		lastRead, opened int64
		greets, knows    bool // the handshake is under way; a request was served, or with SASL a login
		silent           bool
	}{
		{"it has sent nothing", false, late, late, false, false, true},
		{"it has sent a part of a request", false, soon, late, false, false, false},
		{"it has sent a request", false, late, late, false, true, false},
		{"its handshake has just ended", false, 0, soon, false, false, false},
		{"its handshake ended long ago", false, 0, late, false, false, true},
		{"its handshake is under way", false, 0, 0, true, false, false},
		{"it must log in, and has sent other requests", true, now, late, false, false, true},
		{"it must log in, and its handshake has just ended", true, 0, soon, false, false, false},
		{"it has logged in", true, late, late, false, true, false},
	} {
		c := &Client{endpoint: &Endpoint{SASL: tt.sasl}}
		c.lastRead.Store(tt.lastRead)
		c.opened.Store(tt.opened)
		c.served.Store(tt.sasl || tt.knows)
		c.authenticated.Store(tt.knows)
		if tt.greets {
			c.handshake.Store(&handshake{})
		}
		if c.silent(now) != tt.silent {
			t.Errorf("%s: silent is %v", tt.what, !tt.silent)
		}
	}
}

// lacking is the listener of a process that may have no descriptor left.
type lacking struct {
	net.Listener
	none atomic.Bool
}

func (l *lacking) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil && l.none.Load() {
		c.Close()
		return nil, syscall.EMFILE
	}
	return c, err
}

// A silent connection gives way when there is no descriptor for another one.
func TestSilentConnectionsFreeDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := vnet.New(nil)
		defer n.Close()
		ln, err := n.Host("server").Listen(t.Context(), "tcp", ":9092")
		if err != nil {
			t.Fatal(err)
		}
		l := &lacking{Listener: ln}
		f := start(t, Port{Listener: l}, nil, func() (net.Conn, error) {
			return n.Host("client").DialContext(t.Context(), "tcp", "server:9092")
		})
		defer f.stop()
		silent := f.dial()
		defer silent.Close()
		time.Sleep(time.Minute)
		l.none.Store(true)
		defer f.dial().Close()
		began := time.Now()
		expectClosed(t, silent)
		if d := time.Since(began); d > 2*tickTime {
			t.Errorf("it is closed after %v", d)
		}
	})
}

func isTimeout(err error) bool {
	e, ok := err.(net.Error)
	return ok && e.Timeout()
}
