package source

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

// The tests with a source are in test/fake/mirror.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// running returns Sources whose files are in the map, by mirror, and the function that ends Run.
func running(t *testing.T, files map[string]string) (_ *Sources, stop func()) {
	s := New(Options{
		Locate: func(mirror string) (string, error) { return mirror, nil },
		ReadFile: func(name string) ([]byte, error) {
			if content, ok := files[name]; ok {
				return []byte(content), nil
			}
			return nil, fs.ErrNotExist
		},
		Environ: []string{"SERVER=b:1"},
		Dial:    func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported },
		Logger:  slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(t.Context())
	var run sync.WaitGroup
	run.Go(func() { _ = s.Run(ctx) })
	t.Cleanup(run.Wait)
	return s, func() {
		cancel()
		run.Wait()
	}
}

func clientOf(t *testing.T, s *Sources, mirror string) *Client {
	t.Helper()
	c, err := s.Client(mirror)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func closed(c *Client) bool { return c.Context().Err() != nil }

func TestOnlyAChangedValueReplacesTheClient(t *testing.T) {
	files := map[string]string{"m": "bootstrap.servers=a:1"}
	s, stop := running(t, files)
	first := clientOf(t, s, "m")
	files["m"] = "# the source\nbootstrap.servers = a:1\nacks=all"
	if clientOf(t, s, "m") != first || closed(first) {
		t.Error("an edit without effect replaced the client")
	}
	files["m"] = "bootstrap.servers=${env:SERVER}"
	second := clientOf(t, s, "m")
	if second == first || !closed(first) {
		t.Error("a new address did not replace the client")
	}
	delete(files, "m")
	if _, err := s.Client("m"); err == nil {
		t.Error("a client that never worked hides the missing file")
	}
	files["m"] = "bootstrap.servers=c:1"
	stop()
	if _, err := s.Client("m"); !errors.Is(err, errClosed) || !closed(second) {
		t.Errorf("after Run: %v", err)
	}
}

func TestConcurrentCallersShareAClient(t *testing.T) {
	s, _ := running(t, map[string]string{"m": "bootstrap.servers=a:1"})
	var callers sync.WaitGroup
	clients := make([]*Client, 8)
	for i := range clients {
		callers.Go(func() { clients[i], _ = s.Client("m") })
	}
	callers.Wait()
	for _, c := range clients {
		if c == nil || c != clients[0] || closed(c) {
			t.Fatalf("clients %v", clients)
		}
	}
}

func TestIdleClientsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := running(t, map[string]string{"idle": "bootstrap.servers=a:1", "used": "bootstrap.servers=a:1"})
		idle, used := clientOf(t, s, "idle"), clientOf(t, s, "used")
		for range 3 * idleTimeout / time.Minute {
			time.Sleep(time.Minute)
			clientOf(t, s, "used")
		}
		if !closed(idle) || closed(used) || closed(clientOf(t, s, "idle")) {
			t.Errorf("closed: the idle client %t, the used client %t", closed(idle), closed(used))
		}
	})
}
