package service

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// readerLifetime is the longest time for which a free slot keeps its clients.
const readerLifetime = time.Minute

// maxReads bounds the memory of the fetches that verifications have in flight.
const maxReads = 4

// readSlots returns the number of concurrent reads that suits a memory limit. A response is copied several times.
func readSlots(memoryLimit int64) int64 {
	const limitPerRead = 128 << 20
	if memoryLimit <= 0 {
		return maxReads
	}
	return min(max(memoryLimit/limitPerRead, 1), maxReads)
}

// readSlot serves one read at a time. Concurrent reads need separate connections, because a fetch that waits for a download
// delays the later requests on its connection.
type readSlot struct {
	readers readers
	fetcher mirrors.Fetcher
}

// readers has a separate client for each source that was verified. On the shared client, each read would wait behind
// the long poll of the mirror's own fetch.
type readers struct {
	mu       sync.Mutex
	bySource map[string]*source.Client
	closed   bool
}

func (r *readers) get(sources *source.Sources, name string) (*source.Client, error) {
	shared, err := sources.Client(name)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	old := r.bySource[name]
	if old.Follows(shared) || r.closed {
		r.mu.Unlock()
		return cmp.Or(old, shared), nil
	}
	client, err := shared.Dedicated()
	if err != nil {
		r.mu.Unlock()
		return nil, err
	}
	r.bySource[name] = client
	r.mu.Unlock()
	if old != nil {
		old.Close()
	}
	return client, nil
}

// close closes all clients. Unless it is final, later reads create new ones.
func (r *readers) close(final bool) {
	r.mu.Lock()
	open := r.bySource
	r.bySource, r.closed = map[string]*source.Client{}, r.closed || final
	r.mu.Unlock()
	for _, c := range open {
		c.Close()
	}
}

// Run closes the clients of free slots periodically, until ctx ends. An unused client would keep logging in at the
// source to refresh its metadata, also after its mirror was deleted or its password was changed.
func (s *Service) Run(ctx context.Context) error {
	for clock.Sleep(ctx, readerLifetime) == nil {
		for range s.slots {
			select {
			case slot := <-s.free:
				slot.readers.close(false)
				s.free <- slot
			default:
			}
		}
	}
	return nil
}

// Close closes the connections that verifications have opened.
func (s *Service) Close() {
	for i := range s.slots {
		s.slots[i].readers.close(true)
	}
}
