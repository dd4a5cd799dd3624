package memory

import (
	"sync/atomic"
	"time"
)

// exhaustedFor is how long a Budget counts as exhausted after a denial. Clients retry more often.
const exhaustedFor = time.Minute

// Budget bounds long-lived state, for which waiting would not help: its owner rejects new state instead.
// Concurrent callers may exceed it slightly. The zero value has no limit.
type Budget struct {
	Limit int64 // 0 or less for none

	used   atomic.Int64
	denied atomic.Pointer[time.Time]
}

// Admit reports whether n more bytes fit, and records a denial. It does not charge them.
func (b *Budget) Admit(n int64) bool {
	if b.Limit <= 0 || b.Used()+n <= b.Limit {
		return true
	}
	b.denied.Store(new(time.Now()))
	return false
}

// Charge adds n bytes regardless of the limit. A negative n releases them.
func (b *Budget) Charge(n int64) { b.used.Add(n) }

// Used returns the bytes that are charged.
func (b *Budget) Used() int64 { return b.used.Load() }

// Overdrawn reports whether state has grown beyond the limit since it was admitted.
func (b *Budget) Overdrawn() bool { return b.Limit > 0 && b.Used() > b.Limit }

// Exhausted reports whether Admit has recently denied anything.
func (b *Budget) Exhausted() bool {
	at := b.denied.Load()
	return at != nil && time.Since(*at) < exhaustedFor
}
