package quota

import (
	"time"

	"github.com/chronik-stream/chronik/internal/platform/rate"
)

// Throttle is a quota of bytes a second for traffic between brokers (KIP-73). It may be used by any goroutine.
type Throttle struct {
	rate    func() int64 // in force
	began   time.Time
	account rate.Bucket
}

// throttleSpan is how long the bucket takes to fill. It is short, so that a copy that begins does not fill the link for seconds.
const throttleSpan = time.Second

// NewThrottle returns a Throttle of the rate that the function returns at each time.
func NewThrottle(rate func() int64) *Throttle { return &Throttle{rate: rate, began: time.Now()} }

// Charge counts n bytes, which may be 0, and returns how long the traffic has to rest before it is within its quota again. The rate may rise
// meanwhile: who waits for long asks again.
func (t *Throttle) Charge(n int) time.Duration {
	perSecond := float64(max(t.rate(), 1))
	wait, _ := t.account.Charge(time.Since(t.began), throttleSpan, rate.LongestWait, perSecond, float64(n), true)
	return wait
}

// Use records n bytes that are never delayed, such as those for in-sync replicas. They consume what is left of
// the quota, but create no debt that throttled traffic would have to wait for.
func (t *Throttle) Use(n int) {
	perSecond, now := float64(max(t.rate(), 1)), time.Since(t.began)
	if left := t.account.Left(now, throttleSpan, perSecond); left > 0 {
		t.account.Charge(now, throttleSpan, rate.LongestWait, perSecond, min(float64(n), left), true)
	}
}
