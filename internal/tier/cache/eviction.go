package cache

import (
	"cmp"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

const (
	// holdFor protects a new download until its reader has returned for it. Without that, more readers than the cache
	// has room for would evict each other's files unread.
	holdFor = 2 * time.Second
	// abandonedAfter is how long a reader can pause, or leave a response unread, and keep its claim to a file.
	abandonedAfter = 30 * time.Second
	// maxAge bounds how long bytes are served after their verification, so corruption of the cache heals itself.
	maxAge = 5 * time.Minute
	// trailShare is the inverse of the part of the cache that stays behind sequential readers, for others that follow.
	trailShare = 16
	// maxFiles bounds the open files.
	maxFiles = 1024

	// After Drop, the capacity is at most droppedCapacity for droppedFor, and new files are in memory.
	droppedCapacity = 16 << 20
	droppedFor      = time.Minute
)

// need ranks the files for eviction, lowest first.
type need int

const (
	unneeded need = iota
	expected      // a reader will probably request it
	stuck         // pinned by a client that has stopped reading; eviction closes its connection
	required
)

func (f *File) needLocked(now time.Time) need {
	switch {
	case f.running != nil, f.pins > 0 && now.Sub(f.pinnedAt) < abandonedAfter:
		return required
	case f.pins > 0:
		return stuck
	case f.consumed, f.c.entries[f.key] != f:
		return unneeded
	case f.wanted && now.Sub(f.ended) < holdFor:
		return required
	case now.Sub(f.usedAt) < abandonedAfter:
		return expected
	default:
		return unneeded
	}
}

// awaitSpace reserves space for a file. The caller removes the victims.
func (c *Files) awaitSpace(f *File) (victims []*File, err error) {
	c.turn <- struct{}{} // its holder returns when the cache closes
	defer func() { <-c.turn }()
	for c.ctx.Err() == nil {
		c.mu.Lock()
		victims, ok := c.reserveLocked(f, stuck)
		c.mu.Unlock()
		if ok {
			return victims, nil
		}
		select {
		case <-c.freed:
		case <-time.After(holdFor / 10): // needs also fall with time
		case <-c.ctx.Done():
		}
	}
	return nil, c.ctx.Err()
}

// reserveLocked admits the download of a file if evicting the files up to a need frees enough space.
func (c *Files) reserveLocked(f *File, upTo need) (victims []*File, ok bool) {
	if c.downloads >= c.o.Downloads() {
		return nil, false
	}
	now, capacity := time.Now(), c.o.Capacity
	dropped := now.Sub(c.droppedAt) < droppedFor
	if dropped {
		capacity = min(capacity, droppedCapacity)
	}
	used := c.used
	fits := func() bool {
		return used == 0 || used+f.key.Size <= capacity && len(c.resident)-len(victims) < maxFiles
	}
	if !fits() {
		for _, victim := range c.candidatesLocked(now, upTo) {
			if victims, used = append(victims, victim), used-victim.key.Size; fits() {
				break
			}
		}
	}
	if !fits() {
		return nil, false
	}
	for _, victim := range victims {
		c.evictLocked(victim)
	}
	victims = append(victims, c.trimTrailLocked(now)...)
	f.inMemory = dropped
	c.resident[f] = struct{}{}
	c.used += f.key.Size
	c.downloads++
	return victims, true
}

// trimTrailLocked evicts the older files that sequential readers have passed. A long scan then reuses a few pages,
// instead of pushing the logs' tails out of the page cache and writing every byte to the disk.
func (c *Files) trimTrailLocked(now time.Time) (victims []*File) {
	var trail int64
	for _, f := range slices.Backward(c.candidatesLocked(now, unneeded)) {
		if !f.prefetched || !f.consumed {
			continue
		}
		trail += f.key.Size
		if trail > c.o.Capacity/trailShare {
			c.evictLocked(f)
			victims = append(victims, f)
		}
	}
	return victims
}

// candidatesLocked returns the files up to a need, in the order of eviction.
func (c *Files) candidatesLocked(now time.Time, upTo need) []*File {
	var byNeed [required][]*File
	for f := range c.resident {
		if n := f.needLocked(now); n <= upTo {
			byNeed[n] = append(byNeed[n], f)
		}
	}
	for _, files := range byNeed {
		slices.SortFunc(files, func(a, b *File) int { return cmp.Or(a.usedAt.Compare(b.usedAt), cmp.Compare(a.key.Pos, b.key.Pos)) })
	}
	return slices.Concat(byNeed[:]...)
}

func (c *Files) evictLocked(f *File) {
	c.forgetLocked(f)
	c.vacateLocked(f)
}

func (c *Files) forgetLocked(f *File) {
	if c.entries[f.key] == f {
		delete(c.entries, f.key)
	}
}

func (c *Files) vacateLocked(f *File) {
	delete(c.resident, f)
	c.used -= f.key.Size
	c.signalFreed()
}

func (c *Files) signalFreed() {
	chans.Signal(c.freed)
}

// evictAll deletes the files that match. It calls match under the lock.
func (c *Files) evictAll(match func(*File) bool) {
	var victims []*File
	c.mu.Lock()
	for f := range c.resident {
		if match(f) {
			c.evictLocked(f)
			victims = append(victims, f)
		}
	}
	c.mu.Unlock()
	c.remove(victims...)
}

// Expire deletes old files and forgets old failures.
func (c *Files) Expire() {
	c.mu.Lock()
	for _, f := range c.entries {
		if f.running == nil && time.Since(f.ended) >= maxAge {
			c.forgetLocked(f)
		}
	}
	c.mu.Unlock()
	c.evictAll(func(f *File) bool { return f.pins == 0 && c.entries[f.key] != f })
}

// Drop frees disk space. It deletes the files that are not in use, and keeps the cache small and in memory for a minute.
func (c *Files) Drop() {
	now := time.Now()
	c.mu.Lock()
	c.droppedAt = now
	c.mu.Unlock()
	c.evictAll(func(f *File) bool { return f.needLocked(now) < required })
}
