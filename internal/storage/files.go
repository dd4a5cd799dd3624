package storage

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// handle is a reference-counted open segment file. The segment holds one reference while the file is cached,
// and each slice, flush and scan holds another. The last release closes the file, so it may be renamed,
// unlinked or evicted from the cache while it is being read.
type handle struct {
	vfs.File
	refs atomic.Int32
}

func newHandle(f vfs.File, refs int32) *handle {
	h := &handle{File: f}
	h.refs.Store(refs)
	return h
}

func (h *handle) release() {
	if h.refs.Add(-1) == 0 {
		_ = h.Close() // durability depends on the flushes, not on the result of Close
	}
}

// fileCache limits how many segments keep their files open. When a newly opened file exceeds the limit, the
// cache evicts others, oldest first. It skips files that were used since the last check, that are pinned, or
// that have unsynced bytes, because a sync needs the same descriptor to see a write error. The limit can
// therefore be exceeded, until run closes the excess.
type fileCache struct {
	max      int
	exceeded chan struct{} // capacity 1: an eviction has left more than max files open

	mu   sync.Mutex
	open list.List // of *logSegment; mu also guards logSegment.elem
}

// filesKeptOpen returns the default of fileCache.max for a process's file descriptor limit, where 0 means
// unlimited. The cache gets at most an eighth of the limit, because connections may use four fifths.
func filesKeptOpen(limit int) int {
	const most = 16384
	if limit == 0 {
		return most
	}
	return max(1, min(most, limit/8))
}

// opened adds a segment whose file has just been opened, and evicts others if necessary.
func (c *fileCache) opened(s *logSegment) {
	for _, victim := range c.enter(s) {
		victim.closeFile()
	}
}

func (c *fileCache) enter(s *logSegment) (victims []*logSegment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.elem == nil {
		s.elem = c.open.PushBack(s)
	}
	return c.evictLocked(s)
}

// evictionInterval is the time between two evictions while the cache exceeds its limit.
const evictionInterval = 2 * time.Second

// run closes the idle files that exceed the limit, until ctx ends. After a burst of writes to many logs, they
// would otherwise hold the descriptors of connections until another segment is opened.
func (c *fileCache) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.exceeded:
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(evictionInterval):
		}
		c.mu.Lock()
		victims := c.evictLocked(nil)
		c.mu.Unlock()
		for _, victim := range victims {
			victim.closeFile()
		}
	}
}

// evictLocked removes segments other than keep while the cache exceeds its limit. The caller closes their files.
func (c *fileCache) evictLocked(keep *logSegment) (victims []*logSegment) {
	for tries := c.open.Len(); c.open.Len() > c.max && tries > 0; tries-- {
		front := c.open.Front()
		victim := front.Value.(*logSegment)
		if victim == keep || victim.hot.Swap(false) || victim.dirty.Load() || victim.pinned.Load() {
			c.open.MoveToBack(front)
			continue
		}
		c.open.Remove(front)
		victim.elem = nil
		victims = append(victims, victim)
	}
	if c.open.Len() > c.max {
		chans.Signal(c.exceeded)
	}
	return victims
}

// remove drops a segment from the cache, without closing its file.
func (c *fileCache) remove(s *logSegment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.elem != nil {
		c.open.Remove(s.elem)
		s.elem = nil
	}
}

// len returns the number of segments whose files are kept open.
func (c *fileCache) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open.Len()
}
