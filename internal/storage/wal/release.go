package wal

import (
	"container/list"
	"maps"
	"path/filepath"
	"slices"
	"time"
)

const (
	// MaxAge is how long entries are held before their segment is due for a sync. It is below the 30 s after which
	// Linux writes dirty pages by itself.
	MaxAge = 20 * time.Second
	// duePause and dueSteps spread the syncs of an idle WAL over a few seconds.
	duePause = 10 * time.Millisecond
	dueSteps = 512
)

// partition is the state of one partition's entries.
type partition struct {
	key Key
	// The entries in frames that start below these positions have been added, released and revoked.
	added, released, revoked int64

	first  int64         // the frame of the oldest held entry
	since  time.Time     // when that entry was added
	queued *list.Element // in Log.queue
}

func (p *partition) held() bool { return p != nil && p.released < p.added }

func (w *Log) holdLocked(key Key, pos int64) {
	p := w.partitions[key]
	if p == nil {
		p = &partition{key: key}
		w.partitions[key] = p
	}
	if !p.held() {
		p.first, p.since, p.queued = pos, time.Now(), w.queue.PushBack(p)
		w.held++
	}
	p.added = pos + 1
}

// Due returns the partitions whose segments should be synced now, each once per hold. A partition is due when
// five eighths of the ring have been written since its oldest entry, or after MaxAge. Due returns few at a time:
// just enough to release all within another quarter of the ring.
func (w *Log) Due() (keys []Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := int64(w.queue.Len())
	quota := 1 + n/dueSteps + n*w.committed/(w.opts.Size/4)
	w.committed = 0
	for range min(quota, n) {
		if w.untilDueLocked() > 0 {
			break
		}
		keys = append(keys, w.queue.Remove(w.queue.Front()).(*partition).key)
	}
	return keys
}

// NextDue returns when to call Due if nothing is committed meanwhile. It reports false if there is no need.
func (w *Log) NextDue() (time.Duration, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queue.Len() == 0 {
		return 0, false
	}
	return max(w.untilDueLocked(), duePause), true
}

func (w *Log) untilDueLocked() time.Duration {
	oldest := w.queue.Front().Value.(*partition)
	if w.state == sealed || w.end-oldest.first >= w.ring.size/8*5 {
		return 0
	}
	return MaxAge - time.Since(oldest.since)
}

// Release releases all entries of a partition: its segments are synced, or its directory has been renamed for
// deletion. The WAL syncs the data directory before it acts on a release, so the rename need not be durable.
func (w *Log) Release(key Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.partitions[key]; p.held() {
		p.released, w.freed = p.added, true
		w.queue.Remove(p.queued)
		w.held--
	}
}

// Revoke ensures that the released entries of these partitions are never replayed.
func (w *Log) Revoke(keys ...Key) error {
	w.mu.Lock()
	needed := slices.ContainsFunc(keys, func(key Key) bool {
		p := w.partitions[key]
		return p != nil && p.revoked < p.released
	})
	w.mu.Unlock()
	if !needed {
		return nil
	}
	return w.save()
}

// Reclaim makes the space of released entries reusable when the ring is nearly full or idle, and removes a
// sealed WAL that holds nothing.
func (w *Log) Reclaim() error {
	w.mu.Lock()
	remove, save := w.state == sealed && w.held == 0 && !time.Now().Before(w.retryAt), false
	switch {
	case w.state != active || !w.freed:
	case w.held == 0 && time.Since(w.savedAt) >= MaxAge/2:
		w.freed, save = false, true
	case w.end-w.ring.start >= w.ring.size/8*7:
		w.freed, save = false, w.oldestLocked()-w.ring.start >= w.ring.size/16
	}
	w.mu.Unlock()
	switch {
	case remove:
		return w.sealOn(w.remove())
	case save:
		return w.sealOn(w.save())
	}
	return nil
}

// oldestLocked returns the position of the oldest held entry, or the end if there is none.
func (w *Log) oldestLocked() int64 {
	oldest := w.end
	for _, p := range w.partitions {
		if p.held() {
			oldest = min(oldest, p.first)
		}
	}
	return oldest
}

// save writes the checkpoint file, which revokes all released entries and frees their space.
func (w *Log) save() error {
	w.saving <- struct{}{}
	defer func() { <-w.saving }()
	c, exists := w.nextCheckpoint()
	if !exists {
		return nil
	}
	if err := w.opts.FS.SyncDir(w.opts.Dir); err != nil { // see Release; it also covers the name of a new WAL file
		return err
	}
	if err := w.opts.Replace(filepath.Join(w.opts.Dir, CheckpointName), c.encode()); err != nil {
		return err
	}
	if err := w.opts.FS.SyncDir(w.opts.Dir); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ring.start, w.savedAt = c.start, time.Now()
	maps.DeleteFunc(w.partitions, func(_ Key, p *partition) bool { return p.added <= c.start })
	for key, p := range w.partitions {
		p.revoked = max(c.start, c.revoked[key])
	}
	return nil
}

func (w *Log) nextCheckpoint() (c checkpoint, exists bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c = checkpoint{ring: w.ring, revoked: map[Key]int64{}, end: w.end}
	if w.state != active { // an older Chronik version may have written the file
		c.end = unknownEnd
	}
	c.start = w.oldestLocked()
	for key, p := range w.partitions {
		if p.released > c.start {
			c.revoked[key] = p.released
		}
	}
	return c, w.state != absent
}

func (w *Log) remove() error {
	w.saving <- struct{}{}
	defer func() { <-w.saving }()
	if err := Remove(w.opts.FS, w.opts.Dir); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state, w.ring, w.end = absent, ring{}, 0
	clear(w.partitions)
	return nil
}
