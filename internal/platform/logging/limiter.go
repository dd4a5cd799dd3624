package logging

import (
	"log/slog"
	"sync"
	"time"
)

const (
	// defaultEvery is a Limiter's Every if none is given.
	defaultEvery = 10 * time.Second
	// maxKeys bounds what a Limiter remembers, for keys may come from the network: beyond it everything is forgotten.
	maxKeys = 1024
)

// Limiter limits the rate of log lines that a client, a peer or a broken disk can cause as often as it likes. The zero value
// is ready for use.
type Limiter struct {
	Every time.Duration // 0: 10 s
	Burst int           // how many lines of one key are logged in each Every; 0: 1

	mu   sync.Mutex
	keys map[string]*window
}

// window is what was logged of one key.
type window struct {
	since      time.Time // when Every began
	logged     int
	suppressed int // since the last line that was logged
}

// Allow reports whether a line is to be logged, and if so how many with the same key were not since the last that was.
func (l *Limiter) Allow(key string) (suppressed int, ok bool) {
	every, burst := l.Every, max(l.Burst, 1)
	if every == 0 {
		every = defaultEvery
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	w := l.keys[key]
	if w == nil {
		if l.keys == nil || len(l.keys) >= maxKeys {
			l.keys = map[string]*window{}
		}
		w = &window{since: now}
		l.keys[key] = w
	}
	if now.Sub(w.since) >= every {
		w.since, w.logged = now, 0
	}
	if w.logged >= burst {
		w.suppressed++
		return 0, false
	}
	w.logged++
	suppressed, w.suppressed = w.suppressed, 0
	return suppressed, true
}

// Warn logs a warning if Allow permits a line with this key.
func (l *Limiter) Warn(log *slog.Logger, key, msg string, args ...any) {
	if suppressed, ok := l.Allow(key); ok {
		log.Warn(msg, append(args, Suppressed(suppressed))...)
	}
}

// SuppressedKey is the key under which a log line reports how many similar lines were dropped before it.
const SuppressedKey = "suppressed"

// Suppressed returns the attribute for n dropped lines. For zero it returns the empty attribute, which slog omits.
func Suppressed(n int) slog.Attr {
	if n == 0 {
		return slog.Attr{}
	}
	return slog.Int(SuppressedKey, n)
}
