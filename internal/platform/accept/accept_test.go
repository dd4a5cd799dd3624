package accept

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// short is a listener that cannot accept for a while.
type short struct {
	net.Listener
	failures int
	conn     net.Conn
	tries    []time.Time
	closed   bool
}

func (s *short) Accept() (net.Conn, error) {
	s.tries = append(s.tries, time.Now())
	switch {
	case s.closed:
		return nil, &net.OpError{Op: "accept", Err: net.ErrClosed}
	case len(s.tries) <= s.failures:
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.ENOMEM)}
	}
	return s.conn, nil
}

func (s *short) Addr() net.Addr { return &net.TCPAddr{Port: 9} }

func (s *short) Close() error {
	s.closed = true
	return nil
}

// Errors that pass are logged and tried again, after longer and longer pauses; after a connection they are short again.
func TestAcceptGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		defer server.Close()
		var log strings.Builder
		under := &short{failures: 10, conn: server}
		l := Retry(under, slog.New(slog.NewTextHandler(&log, nil)))
		if c, err := l.Accept(); err != nil || c != server {
			t.Fatalf("%v %v", c, err)
		}
		var pauses []time.Duration
		for i, at := range under.tries[1:] {
			pauses = append(pauses, at.Sub(under.tries[i])/time.Millisecond)
		}
		if want := []time.Duration{5, 10, 20, 40, 80, 160, 320, 640, 1000, 1000}; !slices.Equal(pauses, want) {
			t.Errorf("pauses of %d ms, want %d", pauses, want)
		}
		if n := strings.Count(log.String(), "cannot allocate memory"); n != 10 {
			t.Errorf("%d errors are logged: %s", n, &log)
		}
		under.tries, under.failures = nil, 1
		if _, err := l.Accept(); err != nil || under.tries[1].Sub(under.tries[0]) != firstPause {
			t.Errorf("%v, tries at %v", err, under.tries)
		}
		under.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("of a closed listener: %v", err)
		}
	})
}

// Close ends the pause before the next try.
func TestCloseEndsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		under := &short{failures: 1 << 30}
		l := Retry(under, slog.New(slog.DiscardHandler))
		ended := make(chan error)
		go func() {
			_, err := l.Accept()
			ended <- err
		}()
		time.Sleep(10 * time.Second) // the pauses are long by now
		synctest.Wait()
		began := time.Now()
		l.Close()
		if err := <-ended; !errors.Is(err, net.ErrClosed) || time.Since(began) != 0 {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		l.Close()
	})
}
