package clock

import (
	"math"
	"sync"
	"time"
)

// Nodes hear each other every few milliseconds. On a busy machine, or over a crowded network, they do so later, and that is no
// failure: what is late now will be late again. So the time after which silence counts as a failure follows the greatest recent lateness.

const (
	// silenceFactor is how many times the greatest recent lateness a silence must last to be a failure.
	silenceFactor = 5
	// MaxTimeoutFactor bounds a timeout, as a multiple of the usual one.
	MaxTimeoutFactor = 5
	// latenessHalfLife is after how long a lateness counts half.
	latenessHalfLife = 30 * time.Second
)

// Lateness is the greatest recent lateness of messages that should come regularly. Its zero value is none.
type Lateness struct {
	mu   sync.Mutex
	most time.Duration
	at   time.Time
}

// Note notes that a message came late. It does nothing if later ones came not long ago.
func (l *Lateness) Note(late time.Duration, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if late >= l.recent(now) {
		l.most, l.at = late, now
	}
}

// Recent returns the greatest lateness; the older it is, the less of it is left.
func (l *Lateness) Recent(now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recent(now)
}

func (l *Lateness) recent(now time.Time) time.Duration {
	return time.Duration(float64(l.most) * math.Exp2(-float64(now.Sub(l.at))/float64(latenessHalfLife)))
}

// Timeout returns how long a silence may last that is usually a failure after the time usual.
func (l *Lateness) Timeout(usual time.Duration, now time.Time) time.Duration {
	return min(max(usual, silenceFactor*l.Recent(now)), MaxTimeoutFactor*usual)
}
