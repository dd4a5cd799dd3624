package replication

import (
	"sync"
	"time"
)

// What clients write goes to the same disk as the copies of new replicas, which nobody misses yet. A disk that is given much in a short time can let every
// flush wait for tenths of a second, long after it has taken the records. So while clients write, new replicas are copied steadily and in small pieces.
const (
	// joiningBytes is how much is asked for at a time.
	joiningBytes = 1 << 20
	// joiningRate is the least that a broker copies per second, of all its new replicas. A faster disk copies as much as it
	// can in its share of the time.
	joiningRate = 30 << 20
	// joiningRest is how many times as long as the disk was occupied it is left to others. Writing and flushing joiningBytes takes 5 to 10 ms on a
	// virtual disk that is in use, and at that speed the rate is to be the limit, not the rests.
	joiningRest = 4
	// joiningPatience is the time after which the rate begins to grow and the rests get shorter: after twice that time the rate is twice as high, and so on. So
	// a replica joins in the end, however slow the disk is and however much clients write to its partition.
	joiningPatience = time.Minute
	// joiningAhead is how much more than the rate allows may have been copied in a short time, as the time that it takes at that rate.
	joiningAhead = 100 * time.Millisecond
	longestRest  = time.Second
	// clientsGone is how long clients must have written nothing for new replicas to be copied as fast as it goes.
	clientsGone = 3 * time.Second
)

// joining paces the copies of a broker's new replicas, all of them together.
type joining struct {
	mu      sync.Mutex
	began   time.Time // the copying that goes on
	last    time.Time // something was copied
	due     time.Time // what was copied so far is within the rate
	written uint64    // by clients, at the last look
	writing time.Time // when a look has last found more of that
}

// took notes that so many bytes were copied, for which the disk took d, and returns how long to wait before more is asked for: 0 if no clients write.
// written is how much they have written to this broker's disk so far.
func (j *joining) took(bytes int, d time.Duration, written uint64, now time.Time) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.last.IsZero() || now.Sub(j.last) > joiningPatience {
		j.began, j.writing = now, now // whether clients write is not known yet
	}
	j.last = now
	if written > j.written { // another stream may have looked later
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

// atRate is took for a fixed rate in bytes per second, which applies whatever the disk and the clients do.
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
