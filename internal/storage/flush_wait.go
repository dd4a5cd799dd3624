package storage

import (
	"slices"
	"time"
)

// flushWait is a caller's wait for the flushes of several logs. The committer calls done when the wait is over.
type flushWait struct {
	logs []awaited
	done func()
}

// awaited is a log that is to be flushed up to an offset.
type awaited struct {
	log         *Log
	end         int64
	truncations uint64
}

// over reports whether the log is flushed up to end, or has been truncated, fenced or closed.
func (a *awaited) over() bool {
	return a.log.Flushed() >= a.end || a.log.tail.truncations.Load() != a.truncations || a.log.Err() != nil
}

// over drops finished logs from the end of the list, and reports whether none is left.
func (w *flushWait) over() bool {
	for n := len(w.logs); n > 0 && w.logs[n-1].over(); n-- {
		w.logs = w.logs[:n-1]
	}
	return len(w.logs) == 0
}

// enqueueAppends queues the flush requests of many appends, immediate or deferred. The caller must start the
// round for the immediate ones. It reports whether any of the logs has unflushed records that an acknowledgment
// must wait for (see awaitsFlush). If so, done is called at the end of a round, once each such log is flushed,
// truncated, fenced or closed.
func (c *committer) enqueueAppends(appends []Replicated, done func()) (waiting bool) {
	w := &flushWait{logs: make([]awaited, 0, len(appends)), done: done}
	for i := range appends {
		l := appends[i].Log
		if l.awaitsFlush() {
			w.logs = append(w.logs, awaited{log: l, truncations: l.tail.truncations.Load(), end: l.offsets.end.Load()})
		}
		if appends[i].flush > flushNow {
			c.enqueueAt(l, time.Duration(appends[i].flush))
		}
	}
	waiting = !w.over()
	c.mu.Lock()
	for i := range appends {
		if l := appends[i].Log; appends[i].flush == flushNow && !l.flush.queued.Swap(true) {
			c.queue = append(c.queue, l)
		}
	}
	if waiting {
		c.waits = append(c.waits, w)
	}
	c.mu.Unlock()
	return waiting
}

// endWaits completes the finished waits at the end of a round.
func (c *committer) endWaits() {
	c.mu.Lock()
	var over []*flushWait
	c.waits = slices.DeleteFunc(c.waits, func(w *flushWait) bool {
		if !w.over() {
			return false
		}
		over = append(over, w)
		return true
	})
	c.mu.Unlock()
	for _, w := range over {
		w.done()
	}
}
