package bench

import (
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/term"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// newHistogram returns a histogram for durations of any length, in nanoseconds. Its results are within 1 %.
func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, math.MaxInt64, 2) }

// meter counts the records of a benchmark, in all and since the last line.
type meter struct {
	mu     sync.Mutex
	began  time.Time
	last   time.Time // when something was counted last
	total  tally
	window tally
	since  time.Time // when the window began
}

type tally struct {
	records, bytes int64
	latency        *hdrhistogram.Histogram
}

func newMeter() *meter {
	now := time.Now()
	return &meter{began: now, last: now, since: now, total: tally{latency: newHistogram()}, window: tally{latency: newHistogram()}}
}

// add counts records that took so long; a negative latency is none.
func (m *meter) add(records, bytes int64, latency time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last = time.Now()
	for _, t := range []*tally{&m.total, &m.window} {
		t.records += records
		t.bytes += bytes
		if latency >= 0 {
			_ = t.latency.RecordValue(int64(latency))
		}
	}
}

// count returns how many records were counted.
func (m *meter) count() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.total.records
}

// line describes the records since the last line.
func (m *meter) line() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	text := fmt.Sprintf("%3.0f s  %s", now.Sub(m.began).Seconds(), m.window.speed(now.Sub(m.since)))
	if l := m.window.latency; l.TotalCount() > 0 {
		text += fmt.Sprintf("  p50 %s  p99 %s  max %s", millis(l.ValueAtQuantile(50)), millis(l.ValueAtQuantile(99)), millis(l.Max()))
	}
	m.window.records, m.window.bytes, m.since = 0, 0, now
	m.window.latency.Reset()
	return text
}

func (t *tally) speed(d time.Duration) string {
	s := max(d.Seconds(), 1e-9)
	return fmt.Sprintf("%.0f records/s  %.1f MiB/s", float64(t.records)/s, float64(t.bytes)/s/(1<<20))
}

// millis writes nanoseconds with as many digits as mean something.
func millis(ns int64) string {
	ms := inMillis(ns)
	switch {
	case ms < 1:
		return fmt.Sprintf("%.3f ms", ms)
	case ms < 100:
		return fmt.Sprintf("%.1f ms", ms)
	}
	return fmt.Sprintf("%.0f ms", ms)
}

func inMillis(ns int64) float64 { return float64(ns) / float64(time.Millisecond) }

// summary is the result of a benchmark.
type summary struct {
	Topic            string     `json:"topic"`
	Records          int64      `json:"records"`
	Bytes            int64      `json:"bytes"` // of values
	Seconds          float64    `json:"seconds"`
	RecordsPerSecond float64    `json:"recordsPerSecond"`
	MiBPerSecond     float64    `json:"mibPerSecond"`
	Latency          *latencies `json:"latencyMillis,omitempty"`
}

type latencies struct {
	P50  float64 `json:"p50"`
	P95  float64 `json:"p95"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99.9"`
	Max  float64 `json:"max"`
}

func (m *meter) summary(topic string) summary {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.last.Sub(m.began).Seconds()
	s := summary{Topic: topic, Records: m.total.records, Bytes: m.total.bytes, Seconds: d}
	if d > 0 {
		s.RecordsPerSecond, s.MiBPerSecond = float64(s.Records)/d, float64(s.Bytes)/d/(1<<20)
	}
	if l := m.total.latency; l.TotalCount() > 0 {
		at := func(percent float64) float64 { return inMillis(l.ValueAtQuantile(percent)) }
		s.Latency = &latencies{at(50), at(95), at(99), at(99.9), inMillis(l.Max())}
	}
	return s
}

func (s summary) result(what string) command.Result {
	return command.Result{Value: s, Names: []string{s.Topic}, Table: func(t *command.Table) {
		t.Line("%s %s, %s, in %.2f s: %.0f records/s, %.1f MiB/s", what, client.Plural(s.Records, "record"), text.FormatBytes(s.Bytes), s.Seconds, s.RecordsPerSecond, s.MiBPerSecond)
		if l := s.Latency; l != nil {
			text := func(ms float64) string { return millis(int64(ms * float64(time.Millisecond))) }
			t.Line("latency p50 %s, p95 %s, p99 %s, p99.9 %s, max %s", text(l.P50), text(l.P95), text(l.P99), text(l.P999), text(l.Max))
		}
	}}
}

// liveLine is one line of a terminal that is written again and again; where there is no terminal it is nothing.
type liveLine struct {
	w     io.Writer // nil: no terminal
	shown bool
}

func newLiveLine(w io.Writer) *liveLine {
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return &liveLine{w: f}
	}
	return &liveLine{}
}

// clearLine goes to the line's begin and empties it.
const clearLine = "\r\x1b[K"

func (l *liveLine) show(text string) {
	if l.w != nil {
		l.shown = true
		fmt.Fprint(l.w, clearLine+text)
	}
}

func (l *liveLine) clear() {
	if l.shown {
		l.shown = false
		fmt.Fprint(l.w, clearLine)
	}
}
