package replication

import (
	"sync"
	"time"
)

// New replicas are copied to the same disk that serves client writes, and nothing depends on them yet. A burst
// of writes can delay every flush on that disk by tenths of a second, long after the burst. So while clients
// write, new replicas are copied steadily and in small pieces.
const (
	// joiningBytes is the fetch size while the copy is paced.
	joiningBytes = 1 << 20
	// joiningRate is the base rate, in bytes per second, for all new replicas of a broker together. A faster
	// disk copies as much as it can in its share of the time.
	joiningRate = 30 << 20
	// joiningRest is the length of the rest after a write, as a multiple of the write's duration. Writing and
	// flushing joiningBytes takes 5 to 10 ms on a busy virtual disk. At that speed the rate should be the
	// limit, not the rests.
	joiningRest = 4
	// joiningPatience is the time after which the rate starts to grow and the rests to shrink: after twice that
	// time, the rate has doubled, and so on. A replica therefore joins eventually, however slow the disk is and
	// however much clients write to its partition.
	joiningPatience = time.Minute
	// joiningAhead is the allowed burst, expressed as a duration at the current rate.
	joiningAhead = 100 * time.Millisecond
	longestRest  = time.Second
	// clientsGone is how long clients must have written nothing before new replicas are copied at full speed.
	clientsGone = 3 * time.Second
)

// joining paces the copies of a broker's new replicas, all of them together.
type joining struct {
	mu      sync.Mutex
	began   time.Time // start of the current period of copying
	last    time.Time // time of the last copy
	due     time.Time // when the bytes copied so far will be within the rate
	written uint64    // bytes written by clients, at the last check
	writing time.Time // when a check last found new client writes
}

// took records a copy of bytes that occupied the disk for d, and returns how long to wait before the next
// fetch. That is 0 if no clients are writing. written is the total that clients have written to this broker's
// disk.
func (j *joining) took(bytes int, d time.Duration, written uint64, now time.Time) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.last.IsZero() || now.Sub(j.last) > joiningPatience {
		j.began, j.writing = now, now // assume that clients are writing until known otherwise
	}
	j.last = now
	if written > j.written { // another stream may have reported a newer value
		j.written, j.writing = written, now
	}
	if now.Sub(j.writing) > clientsGone {
		return 0
	}
	faster := max(1, float64(now.Sub(j.began))/float64(joiningPatience))
	seconds := min(float64(bytes)/joiningRate, (1+joiningRest)*d.Seconds())
	rest := time.Duration(joiningRest * float64(d) / faster)
	return min(max(rest, j.spendLocked(seconds/faster, now)), longestRest)
}

// atRate records a copy of bytes, and returns how long to wait before the next fetch. Unlike joining.took, it applies
// a fixed rate in bytes per second, regardless of the disk's speed and of client writes.
func (j *joining) atRate(bytes int, rate int64, now time.Time) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.spendLocked(float64(bytes)/float64(rate), now)
}

// spendLocked charges a copy to the budget that all streams share, and returns how long the next one must wait.
func (j *joining) spendLocked(seconds float64, now time.Time) time.Duration {
	if earliest := now.Add(-joiningAhead); j.due.Before(earliest) {
		j.due = earliest
	}
	j.due = j.due.Add(time.Duration(seconds * float64(time.Second)))
	return max(j.due.Sub(now), time.Nanosecond)
}
