package clock

import "time"

// UntilTick returns how long it is until the machine's time is a multiple of period: more than 0, and period at the most. When the clock is set,
// one wait is shorter.
//
// Loops that wait so long wake up together, also those of other nodes whose clocks agree. An idle node pays for how often it wakes up, and hardly for what
// it does then.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return period - now.Sub(now.Truncate(period))
}
