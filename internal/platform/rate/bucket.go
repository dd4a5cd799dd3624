// Package rate has the token bucket behind quotas and I/O throttles.
package rate

import (
	"math"
	"sync"
	"time"
)

// LongestWait is the longest throttle time that Kafka's protocol can express.
const LongestWait = math.MaxInt32 * time.Millisecond

// longestHandicap is how much longer a client's round trip may be than those of others with its quota, for it still to
// get its turn.
const longestHandicap = 200 * time.Millisecond

// Bucket is a token bucket whose rate may change with every call. Times count from any fixed instant. The zero value is
// full, and any goroutine may use it.
type Bucket struct {
	mu   sync.Mutex
	full time.Duration // when the bucket is full again
	rate float64       // the rate at the last charge, at which full was computed
}

// missingLocked returns how long the bucket takes to fill at this rate. If the rate has changed, the number of missing
// tokens stays the same.
func (b *Bucket) missingLocked(now time.Duration, rate float64) time.Duration {
	missing := max(b.full-now, 0)
	if missing > 0 && b.rate != rate {
		missing = Seconds(missing.Seconds() * b.rate / rate)
	}
	return missing
}

// Charge takes n tokens from a bucket that fills in span, and returns the time until its debt is repaid. The bucket is
// full again after most at the latest.
//
// Without force, it takes nothing while the bucket is in debt. It does not require n tokens to be there, because small
// requests would then starve a large one. A caller that gets tokens waits a little longer than one that is rejected.
// Otherwise the client with the shortest round trip would always come first.
func (b *Bucket) Charge(now, span, most time.Duration, rate, n float64, force bool) (wait time.Duration, taken bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	missing, needs := b.missingLocked(now, rate), Seconds(n/rate)
	after := min(missing+needs, most)
	wait = max(after-span, 0)
	if missing > span && !force {
		b.full, b.rate = now+min(missing, most), rate // otherwise the debt would still be repaid at an earlier rate
		return missing - span, false
	}
	b.full, b.rate = now+after, rate
	if wait > 0 && !force {
		wait += min(needs/8, longestHandicap)
	}
	return wait, true
}

// Left returns the number of tokens, which is negative while the bucket is in debt.
func (b *Bucket) Left(now, span time.Duration, rate float64) float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return rate * (span - b.missingLocked(now, rate)).Seconds()
}

// Full reports whether the bucket is like a new one.
func (b *Bucket) Full(now time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.full <= now
}

// Seconds converts seconds to a duration of at most LongestWait.
func Seconds(s float64) time.Duration {
	if s >= LongestWait.Seconds() {
		return LongestWait
	}
	return time.Duration(s * float64(time.Second))
}
