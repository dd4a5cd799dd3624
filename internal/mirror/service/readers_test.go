package service

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/mirror/source"
)

func TestOnlyTheClientsOfFreeSlotsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sources := source.New(source.Options{
			Locate:   func(mirror string) (string, error) { return mirror, nil },
			ReadFile: func(string) ([]byte, error) { return []byte("bootstrap.servers=a:1"), nil },
			Dial:     func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported },
			Logger:   slog.New(slog.DiscardHandler),
		})
		s := New(Options{Sources: sources, Registerer: prometheus.NewRegistry()})
		defer s.Close()
		var running sync.WaitGroup
		running.Go(func() { _ = sources.Run(t.Context()) })
		running.Go(func() { _ = s.Run(t.Context()) })
		t.Cleanup(running.Wait)
		clientOf := func(slot *readSlot) *source.Client {
			c, err := slot.readers.get(sources, "m")
			if err != nil {
				t.Fatal(err)
			}
			return c
		}

		busy, free := <-s.free, <-s.free
		inUse, unused := clientOf(busy), clientOf(free)
		s.free <- free
		time.Sleep(readerLifetime)
		synctest.Wait()
		if inUse.Context().Err() != nil {
			t.Error("the client of a running read was closed")
		}
		if unused.Context().Err() == nil {
			t.Error("the client of a free slot is still open")
		}
		shared, err := sources.Client("m")
		if next := clientOf(free); err != nil || next == unused || !next.Follows(shared) {
			t.Errorf("the next read has no new dedicated client (%v)", err)
		}
	})
}
