package txn

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// steadyClock keeps jumps of the wall clock from ending anything early.
//
// A running coordinator measures time on the monotonic clock. Only after a takeover does it depend on the wall clock
// times in records. It then discounts how far its own clock has jumped forward, and how far the writer's clock had
// been set back. Either correction can only postpone a deadline.
type steadyClock struct {
	started coordinator.Now // of the node
}

// jumpTolerance hides the rounding of the two clocks.
const jumpTolerance = time.Second

// uptime is the monotonic time.
func (c steadyClock) uptime(now coordinator.Now) time.Duration { return now.Time.Sub(c.started.Time) }

// jump returns the milliseconds that the wall clock has gained on the monotonic clock.
func (c steadyClock) jump(now coordinator.Now) int64 {
	ms := now.Millis - c.started.Millis - c.uptime(now).Milliseconds()
	if max(ms, -ms) < jumpTolerance.Milliseconds() {
		return 0
	}
	return ms
}

// setBack returns Metadata.SetBackMillis for a record that is written now.
func (c steadyClock) setBack(now coordinator.Now) int64 { return max(-c.jump(now), 0) }

// uptimeAt returns the latest uptime at which a stored time can have been taken.
func (c steadyClock) uptimeAt(now coordinator.Now, millis, setBack int64) time.Duration {
	const maxAge = 100 * 365 * 24 * time.Hour // keeps durations from overflowing
	age := now.Millis - max(c.jump(now), 0) - millis - setBack
	return c.uptime(now) - time.Duration(min(max(age, 0), maxAge.Milliseconds()))*time.Millisecond
}
