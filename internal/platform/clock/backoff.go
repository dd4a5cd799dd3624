package clock

import "time"

// Backoff returns the pause before the next try of an operation that has been failing for a while: a tenth of
// that time, within the bounds. A short outage is therefore noticed to end as quickly as with a fixed pause,
// and a long one costs few tries.
func Backoff(failingFor, shortest, longest time.Duration) time.Duration {
	return min(max(failingFor/10, shortest), longest)
}
