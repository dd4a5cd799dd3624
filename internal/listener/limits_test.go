package listener

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// TestConnectionsWaitForAPlace: beyond max.connections a connection is not refused, it waits until another ends.
func TestConnectionsWaitForAPlace(t *testing.T) {
	both(t, func(o *Options) { o.Limits.Connections = 2 }, func(t *testing.T, f *fixture) {
		var open []net.Conn
		for range 2 {
			c := f.dial()
			defer c.Close()
			send(t, c, request(keyEcho, "hello"))
			expect(t, c, "hello")
			open = append(open, c)
		}
		third, fourth := f.dial(), f.dial()
		defer third.Close()
		defer fourth.Close()
		for _, c := range []net.Conn{third, fourth} {
			send(t, c, request(keyEcho, "late"))
			c.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
			if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil {
				t.Fatal("a connection beyond the limit was served")
			}
			c.SetReadDeadline(time.Time{})
		}
		open[0].Close()
		expect(t, third, "late")
		f.l.SetLimits(Limits{Connections: 3}) // by a change of the limit too
		expect(t, fourth, "late")
	})
}

// TestConnectionsOfAnAddress: single addresses have limits of their own, also none at all.
func TestConnectionsOfAnAddress(t *testing.T) {
	f := overTCP(t, func(o *Options) { o.Limits = Limits{PerIP: 1, PerIPOf: map[string]int{"127.0.0.1": 2}} })
	defer f.stop()
	served := func(c net.Conn) bool {
		_, err := c.Write(request(keyEcho, "hello"))
		if err == nil {
			_, err = c.Read(make([]byte, 4))
		}
		return err == nil
	}
	for i, want := range []bool{true, true, false} {
		c := f.dial()
		defer c.Close()
		if got := served(c); got != want {
			t.Errorf("connection %d is served: %v", i+1, got)
		}
	}
	f.l.SetLimits(Limits{PerIPOf: map[string]int{"127.0.0.1": -1}})
	c := f.dial()
	defer c.Close()
	if served(c) {
		t.Error("an address that may have no connection has one")
	}
}

// TestConnectionCreationRate: a burst of one second's worth is let in at once, then so many a second.
func TestConnectionCreationRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, func(o *Options) { o.Limits.CreationRate = 10 })
		defer f.stop()
		begin := time.Now()
		for range 30 {
			c := f.dial()
			defer c.Close()
			send(t, c, request(keyEcho, "hello"))
			expect(t, c, "hello")
		}
		if d := time.Since(begin); d < 1900*time.Millisecond || d > 2500*time.Millisecond {
			t.Errorf("30 connections at 10 a second took %v", d)
		}
	})
}

// TestStopEndsTheWaitForAPlace: a connection that waits to be accepted does not hold up a stop.
func TestStopEndsTheWaitForAPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := inBubble(t, func(o *Options) { o.Limits.Connections = -1 })
		c := f.dial()
		defer c.Close()
		synctest.Wait()
		f.stop()
		expectClosed(t, c)
	})
}

// twoPorts runs a listener in a bubble, with the port 1 of the endpoint A and 2 of B. served returns a connection once a request on it is answered.
func twoPorts(t *testing.T, limits Limits) (dial, served func(port string) net.Conn, stop func()) {
	n := vnet.New(nil)
	var ports []Port
	for name, port := range map[string]string{"A": ":1", "B": ":2"} {
		ln, err := n.Host("server").Listen(t.Context(), "tcp", port)
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, Port{ln, &Endpoint{Name: name}})
	}
	l, err := New(Options{Handler: newHandler(), Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(), Limits: limits}, ports...)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- l.Run(ctx) }()
	dial = func(port string) net.Conn {
		t.Helper()
		c, err := n.Host("client").DialContext(t.Context(), "tcp", "server:"+port)
		if err != nil {
			t.Fatal(err)
		}
		send(t, c, request(keyEcho, "hello"))
		c.SetReadDeadline(time.Now().Add(time.Minute))
		return c
	}
	served = func(port string) net.Conn {
		t.Helper()
		began, c := time.Now(), dial(port)
		expect(t, c, "hello")
		if d := time.Since(began); d > 0 {
			t.Errorf("the port %s keeps a client waiting for %v", port, d)
		}
		return c
	}
	return dial, served, func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		n.Close()
	}
}

// TestLimitOfOnePort: a port has limits of its own, and connections that wait there delay nobody elsewhere.
func TestLimitOfOnePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial, served, stop := twoPorts(t, Limits{PerPort: map[string]PortLimits{"A": {Connections: 1, CreationRate: 2}}})
		defer stop()
		first, waiting := served("1"), dial("1")
		defer waiting.Close()
		for range 3 {
			defer served("2").Close()
		}
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("a second connection to the port is served")
		}
		first.Close()
		waiting.SetReadDeadline(time.Now().Add(time.Minute))
		expect(t, waiting, "hello")
	})
}

// TestOperatorsGetIn: the limits of all ports hold up nobody at the one that is exempt. Its connections take places from the others, but leave them their rate.
func TestOperatorsGetIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial, served, stop := twoPorts(t, Limits{Connections: 3, CreationRate: 2, Exempt: "A"})
		defer stop()
		defer served("1").Close()
		defer served("2").Close()
		last := served("2")
		waiting := dial("2")
		defer waiting.Close()
		for range 3 {
			defer served("1").Close()
		}
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("a connection beyond the limit is served")
		}
		last.Close()
	})
}
