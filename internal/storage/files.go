package storage

import (
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// handle is an open segment file with a count of its users: its segment while the file is in the cache, and each slice, flush
// and scan. The last release closes it, so a file may be renamed, unlinked or dropped from the cache while it is read.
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
		_ = h.Close() // its error does not matter: all that counts was synced
	}
}

// fileCache bounds the number of segment files that are kept open without users. Beyond max it closes the one that was opened
// first, unless that has been used since the last look, holds bytes that no flush has covered (the flush needs this descriptor
// to see an error), or has no name yet.
type fileCache struct {
	max int

	mu   sync.Mutex
	open list.List // of *logSegment; guards logSegment.elem too
}

// filesKeptOpen returns the max for a process that may have limit descriptors; 0 is no limit. Connections may take four fifths
// of them.
func filesKeptOpen(limit int) int {
	const most = 4096
	if limit == 0 {
		return most
	}
	return max(1, min(most, limit/8))
}

// opened adds a segment whose file has just been opened, and makes room.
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
	for tries := c.open.Len(); c.open.Len() > c.max && tries > 0; tries-- {
		front := c.open.Front()
		victim := front.Value.(*logSegment)
		if victim == s || victim.hot.Swap(false) || victim.dirty.Load() || victim.pinned.Load() {
			c.open.MoveToBack(front)
			continue
		}
		c.open.Remove(front)
		victim.elem = nil
		victims = append(victims, victim)
	}
	return victims
}

// remove forgets a segment that is going away.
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
