package listener

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// TestEarly: a connection to a server that is not ready waits for a few seconds. Once the server is ready, every connection is served.
func TestEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := vnet.New(nil)
		defer n.Close()
		ln, err := n.Host("server").Listen(t.Context(), "tcp", ":9092")
		if err != nil {
			t.Fatal(err)
		}
		e := NewEarly(ln)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- e.Run(ctx) }()
		dial := func() net.Conn {
			t.Helper()
			c, err := n.Host("client").DialContext(t.Context(), "tcp", "server:9092")
			if err != nil {
				t.Fatal(err)
			}
			return c
		}

		tooEarly := dial()
		begin := time.Now()
		if _, err := tooEarly.Read(make([]byte, 1)); err == nil || time.Since(begin) != earlyWait {
			t.Errorf("closed after %v: %v", time.Since(begin), err)
		}

		patient := dial()
		time.Sleep(earlyWait - time.Second)
		late := dial()
		for range 2 { // in any order; the second one waits for longer than it would for a server that is not ready
			served, err := e.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := served.Write([]byte("x")); err != nil {
				t.Error(err)
			}
			time.Sleep(2 * earlyWait)
		}
		for _, c := range []net.Conn{patient, late} {
			if _, err := c.Read(make([]byte, 1)); err != nil {
				t.Error(err)
			}
		}
		waits := dial()
		time.Sleep(2 * earlyWait) // for a place: as long as it takes
		if _, err := e.Accept(); err != nil {
			t.Error(err)
		}
		waits.Close()

		e.Close()
		if _, err := e.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept of a closed one: %v", err)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
