package clock

import "time"

// Effort measures a computation against a time limit. It omits the longest step, because the process may have been paused
// during that step. The caller must bound each step separately.
type Effort struct{ others, longest time.Duration }

// Add records the duration of a step, and returns the sum of all steps but the longest.
func (e *Effort) Add(step time.Duration) time.Duration {
	e.others += min(step, e.longest)
	e.longest = max(step, e.longest)
	return e.others
}
