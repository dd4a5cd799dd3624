package storage

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

const (
	// A segment preallocates at most preallocateStep bytes at a time. Unless LogOptions.Preallocate is set, it
	// preallocates nothing until it has preallocateFrom bytes, and then at most its current size, so that small
	// logs take no extra space.
	preallocateStep = 32 << 20
	preallocateFrom = 1 << 20
	// minPreallocation is the smallest size that is worth a system call.
	minPreallocation = 256 << 10

	// All segments together may preallocate 1% of the disk, up to maxPreallocated. Preallocation stops when
	// the free space falls below preallocateHeadroom times that budget, before the disk is nearly full.
	preallocateDiskShare = 100
	maxPreallocated      = 1 << 30
	preallocateHeadroom  = 10

	// preallocateIdle is the interval in which a segment must grow to keep its space.
	preallocateIdle = time.Minute
)

// preallocator limits the disk space that a directory's segments allocate ahead of their appends. Preallocation
// saves 10% to 20% of the time of an append and its flush. A segment's whole grant is charged to the budget
// until it is renewed or released, so that appends do no accounting.
type preallocator struct {
	dir      *Directory
	pressure chan struct{} // capacity 1: free space is short

	mu      sync.Mutex // never held across I/O; follows Log.mu in the lock order
	grants  map[*logSegment]grant
	granted int64
}

// grant is a preallocated range of a segment file.
type grant struct{ from, bytes int64 }

func newPreallocator(d *Directory) *preallocator {
	return &preallocator{dir: d, pressure: make(chan struct{}, 1), grants: map[*logSegment]grant{}}
}

// budget returns how much all segments may preallocate now.
func (p *preallocator) budget() int64 {
	total, free, err := p.dir.Usage()
	budget := min(total/preallocateDiskShare, maxPreallocated)
	if err != nil || p.dir.reserve.Full() || free < budget*preallocateHeadroom {
		return 0
	}
	return int64(budget)
}

// renew replaces the grant of a segment with one of at most want bytes at position from, and returns its size.
// If it cannot grant minPreallocation bytes, it returns 0, and the segment has no grant.
func (p *preallocator) renew(s *logSegment, from, want int64) int64 {
	p.forget(s)
	budget := p.budget()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.granted > budget {
		p.signalPressure()
	}
	bytes := min(want, (budget-p.granted)/4) // leaves room for other segments
	if bytes < minPreallocation {
		return 0
	}
	p.grants[s] = grant{from, bytes}
	p.granted += bytes
	return bytes
}

func (p *preallocator) forget(s *logSegment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.granted -= p.grants[s].bytes
	delete(p.grants, s)
}

func (p *preallocator) signalPressure() {
	chans.Signal(p.pressure)
}

func (p *preallocator) snapshot() map[*logSegment]grant {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.grants)
}

// unused returns the preallocated bytes that hold no records yet.
func (p *preallocator) unused() (bytes int64) {
	for s, g := range p.snapshot() {
		size, _ := s.extent()
		bytes += min(max(g.from+g.bytes-size, 0), g.bytes)
	}
	return bytes
}

// run releases the space of idle segments, and of all active segments when free space is short, until ctx ends.
func (p *preallocator) run(ctx context.Context) {
	ticker := time.NewTicker(preallocateIdle)
	defer ticker.Stop()
	var previous map[*logSegment]int64
	for {
		all := true
		select {
		case <-ctx.Done():
			return
		case <-p.pressure:
		case <-ticker.C:
			all = p.budget() == 0
		}
		sizes := map[*logSegment]int64{}
		for s := range p.snapshot() {
			if size, _ := s.extent(); !all && size != previous[s] {
				sizes[s] = size
			} else if err := s.reclaim(); err != nil {
				p.dir.logger.Warn("cannot release preallocated space", "segment", s.path(logSuffix), "error", err)
			}
		}
		previous = sizes
	}
}

// preallocate allocates space beyond size, the segment's length after the pending write, if size has passed
// s.reserved and the options and the budget allow it. The caller holds Log.mu.
func (s *logSegment) preallocate(h *handle, size int64, o *LogOptions) {
	if size <= s.reserved || size < preallocateFrom && !o.Preallocate {
		return
	}
	want := min(preallocateStep, int64(o.SegmentBytes)-size)
	if !o.Preallocate {
		want = min(want, size)
	}
	bytes := s.log.dir.preallocator.renew(s, size, want)
	if bytes == 0 {
		s.reserved = size + preallocateFrom // try again when the segment reaches this size
		return
	}
	s.reserved, s.unreleased = size+bytes, true
	_ = h.Preallocate(size, bytes) // keep the grant even after an error, because a part may have been allocated
}

// reclaim is like release, but takes the log's locks to exclude appends. It does nothing unless s is the active
// segment of a writable log.
func (s *logSegment) reclaim() error {
	l := s.log
	l.maint.Lock()
	defer l.maint.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writableLocked() != nil || s != l.active() {
		return nil // a later checkpoint, truncation, shutdown or recovery releases the space
	}
	return s.release()
}

// release frees the unused preallocated space. No append may run concurrently. It restores the file's
// modification time, which dates the records that have no timestamp.
func (s *logSegment) release() error {
	if !s.unreleased {
		return nil
	}
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	size, _ := s.extent()
	written := s.written()
	if err := h.Truncate(size); err != nil {
		return err
	}
	// If this fails, retention keeps the records without a timestamp longer.
	_ = s.log.dir.fs.SetModTime(s.path(logSuffix), time.UnixMilli(written))
	s.released()
	return nil
}

// released records that the file has no preallocated space.
func (s *logSegment) released() {
	s.reserved, s.unreleased = 0, false
	s.log.dir.preallocator.forget(s)
}
