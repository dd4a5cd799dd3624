package node

import (
	"context"
	"hash/maphash"
	"log/slog"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/logging"
)

// Limits of repeated log lines. At WARN and above, a line with the same message and the same values is written once in each
// sameLineEvery, and lines with the same message messageBurst times in each messageEvery. At INFO, only lines with the same message
// are limited, to infoMessageBurst in each messageEvery: clients can cause many of them as often as they like. The next line that is
// written has the number of lines that were left out.
const (
	sameLineEvery    = time.Minute
	messageEvery     = 10 * time.Second
	messageBurst     = 20
	infoMessageBurst = 300
	// maxRepeats bounds how many lines and messages are remembered; beyond it all are forgotten.
	maxRepeats = 4096
)

// repeatFilter is a slog.Handler that leaves out repeated lines of all parts. It does not use logging.Limiter, which has one limit for a
// key that the caller knows. Here two limits apply to a line, that of its message and that of the whole line, and a line that one of
// them leaves out must not count for the other.
type repeatFilter struct {
	slog.Handler
	with   uint64 // hash of the attributes and groups that the handler was given
	shared *repeatCounts
}

// repeatCounts counts the written lines. All handlers that are derived from one share it.
type repeatCounts struct {
	seed maphash.Seed

	mu    sync.Mutex
	lines map[uint64]*repeat
}

// repeat counts a line, or all lines with one message.
type repeat struct {
	since      time.Time
	written    int
	suppressed int // lines left out since the last one that was written
}

// withoutRepeats returns a handler that leaves out repeated lines.
func withoutRepeats(h slog.Handler) slog.Handler {
	return &repeatFilter{Handler: h, shared: &repeatCounts{seed: maphash.MakeSeed(), lines: map[uint64]*repeat{}}}
}

// Handle implements slog.Handler.
func (q *repeatFilter) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return q.Handler.Handle(ctx, r)
	}
	var h maphash.Hash
	h.SetSeed(q.shared.seed)
	h.WriteString(r.Message)
	message := h.Sum64() ^ q.with
	suppressed, ok := 0, false
	if r.Level < slog.LevelWarn {
		suppressed, ok = q.shared.allowInfo(r.Time, message)
	} else {
		r.Attrs(func(a slog.Attr) bool {
			h.WriteString(a.String())
			h.WriteByte(0)
			return true
		})
		suppressed, ok = q.shared.allow(r.Time, message, h.Sum64()^q.with)
	}
	if !ok {
		return nil
	}
	if suppressed > 0 {
		r = addSuppressed(r, suppressed)
	}
	return q.Handler.Handle(ctx, r)
}

// addSuppressed returns a copy of r that reports n more suppressed lines. A line that has passed a logging.Limiter may
// already carry a count, and a key must not appear twice in a JSON object.
func addSuppressed(r slog.Record, n int) slog.Record {
	sum := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == logging.SuppressedKey && a.Value.Kind() == slog.KindInt64 {
			n += int(a.Value.Int64())
		} else {
			sum.AddAttrs(a)
		}
		return true
	})
	sum.AddAttrs(logging.Suppressed(n))
	return sum
}

// allow reports whether a line may be written, and how many lines with the same message were left out before it. The
// arguments are the hashes of the message and of the whole line.
func (s *repeatCounts) allow(now time.Time, messageHash, lineHash uint64) (suppressed int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	message := s.of(messageHash, now, messageEvery)
	if message.written >= messageBurst { // checked before the line is remembered, so that a flood of lines cannot fill the map
		message.suppressed++
		return 0, false
	}
	// Without attributes the two hashes are equal; adding 1 gives the line a key of its own.
	line := s.of(lineHash+1, now, sameLineEvery)
	if line.written > 0 {
		message.suppressed++
		return 0, false
	}
	line.written++
	return message.write(), true
}

// allowInfo is allow for a line at INFO.
func (s *repeatCounts) allowInfo(now time.Time, messageHash uint64) (suppressed int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	message := s.of(messageHash, now, messageEvery)
	if message.written >= infoMessageBurst {
		message.suppressed++
		return 0, false
	}
	return message.write(), true
}

// write counts a written line, and returns how many lines were left out before it.
func (r *repeat) write() (suppressed int) {
	r.written++
	suppressed, r.suppressed = r.suppressed, 0
	return suppressed
}

// of returns the counts of a key. It resets them when their interval is over.
func (s *repeatCounts) of(key uint64, now time.Time, every time.Duration) *repeat {
	r := s.lines[key]
	if r == nil {
		if len(s.lines) >= maxRepeats {
			clear(s.lines)
		}
		r = &repeat{since: now}
		s.lines[key] = r
	}
	if now.Sub(r.since) >= every || now.Before(r.since) {
		r.since, r.written = now, 0
	}
	return r
}

// auditLog marks the lines of the audit log. None of them is left out: that log counts by itself what comes again and again.
var auditLog = slog.String("logger", "audit")

// WithAttrs implements slog.Handler.
func (q *repeatFilter) WithAttrs(attrs []slog.Attr) slog.Handler {
	if len(attrs) == 1 && attrs[0].Equal(auditLog) {
		return q.Handler.WithAttrs(attrs)
	}
	with := q.with
	for _, a := range attrs {
		with = with*31 + maphash.String(q.shared.seed, a.String())
	}
	return &repeatFilter{q.Handler.WithAttrs(attrs), with, q.shared}
}

// WithGroup implements slog.Handler.
func (q *repeatFilter) WithGroup(name string) slog.Handler {
	return &repeatFilter{q.Handler.WithGroup(name), q.with*31 + maphash.String(q.shared.seed, name), q.shared}
}
