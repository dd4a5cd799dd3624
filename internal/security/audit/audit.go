// Package audit writes the audit log: who changed what, and who was denied.
//
// Each accepted change is one line. A denial is logged once; repeats are counted and summarized once a minute, because
// unauthenticated clients can cause any number of them. Changes that programs repeat are summarized in the same way.
// Text from clients is truncated, and its line breaks and control characters are escaped.
//
// A mutex, held briefly, guards the counts of the current minute. A Log has one goroutine, Run.
package audit

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/text"
)

const (
	// sumEvery is how often refusals that were only counted are written.
	sumEvery = time.Minute
	// maxKinds bounds how many different refusals are told apart in that time, and how many changes without an answer.
	maxKinds = 200
	// maxKindsOfSource is the share of one source in the refusals, so that nobody can hide those of all others.
	maxKindsOfSource = 20
	// maxText is how many bytes of a text a line has, maxChange how many if it is about a change: who could make one has rights.
	maxText   = 256
	maxChange = 1024
)

// Who is the client that asks.
type Who struct {
	User     string // "" if it is not known
	Address  string // without the port
	Listener string
}

// Log writes to a logger. Its methods may be called by any goroutine.
type Log struct {
	out *slog.Logger

	mu      sync.Mutex
	counted map[event]int  // how many are not written yet, beside the first
	kinds   map[string]int // how many of counted have each result
	from    map[source]int // how many refusals of counted each has
	others  map[string]int // that were not told apart, by their results
}

// The results. What is accepted is told apart however much there is, the others up to maxKinds each.
const (
	accepted = "accepted"
	perhaps  = "perhaps accepted"
	refused  = "refused"
)

// event is what has happened. Equal ones are counted together.
type event struct {
	result           string
	who              Who
	action, on, rule string
}

// LogIn is the action of a client that says who it is.
const LogIn = "log in"

// source is who causes refusals: a user at an address. All who fail to log in from an address are one, for they choose their names.
type source struct{ address, user string }

func (e *event) source() source {
	if e.action == LogIn {
		return source{address: e.who.Address}
	}
	return source{e.who.Address, e.who.User}
}

func (e *event) level() slog.Level {
	if strings.HasPrefix(e.result, accepted) {
		return slog.LevelInfo
	}
	return slog.LevelWarn
}

// New returns a Log. Nothing is counted for good before Run.
func New(out *slog.Logger) *Log {
	return &Log{out: out, counted: map[event]int{}, kinds: map[string]int{}, from: map[source]int{}, others: map[string]int{}}
}

// Changed writes that a client has changed something. rule says by what it was allowed to.
func (l *Log) Changed(who Who, action, on, rule string, more ...string) {
	l.change(event{accepted, who, action, on, rule}, more)
}

// Repeated notes a change that programs make again and again. Like refusals, equal ones are counted, and the count is written once a minute.
func (l *Log) Repeated(who Who, action, on, rule string) {
	l.count(event{accepted, who, action, on, rule})
}

// Unanswered writes that a client may have changed something: nobody knows yet whether it came to that.
func (l *Log) Unanswered(who Who, action, on, rule string, more ...string) {
	l.change(event{perhaps, who, action, on, rule}, more)
}

// UnansweredAgain is Unanswered for a change that programs ask for again and again until there is an answer. Like refusals, equal ones are counted.
func (l *Log) UnansweredAgain(who Who, action, on, rule string) {
	l.count(event{perhaps, who, action, on, rule})
}

func (l *Log) change(e event, more []string) {
	e.who.User, e.on, e.rule = short(e.who.User, maxChange), short(e.on, maxChange), short(e.rule, maxChange)
	for i := range more {
		more[i] = short(more[i], maxChange)
	}
	l.write(e, more...)
}

// Refused notes that a client was not allowed to do something, and by which rule.
func (l *Log) Refused(who Who, action, on, rule string) {
	l.count(event{refused, who, action, on, rule})
}

// count writes an event that has not come for a minute, and counts others.
func (l *Log) count(e event) {
	e.who.User, e.on, e.rule = short(e.who.User, maxText), short(e.on, maxText), short(e.rule, maxText)
	l.mu.Lock()
	n, known := l.counted[e]
	first := !known && l.hasRoom(e)
	switch {
	case known:
		l.counted[e] = n + 1
	case first:
		l.counted[e] = 0
		l.tally(e, 1)
	default:
		l.others[e.result]++
	}
	l.mu.Unlock()
	if first {
		l.write(e)
	}
}

// hasRoom reports whether one more event like e can be told apart.
func (l *Log) hasRoom(e event) bool {
	if e.result == refused && l.from[e.source()] >= maxKindsOfSource {
		return false
	}
	return e.result == accepted || l.kinds[e.result] < maxKinds
}

// tally notes that counted has an event more, or one less.
func (l *Log) tally(e event, by int) {
	l.kinds[e.result] += by
	if e.result != refused {
		return
	}
	from := e.source()
	l.from[from] += by
	if l.from[from] == 0 {
		delete(l.from, from)
	}
}

// Run writes what was counted, once a minute and when ctx ends.
func (l *Log) Run(ctx context.Context) error {
	t := time.NewTicker(sumEvery)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			l.sum()
			return nil
		case <-t.C:
			l.sum()
		}
	}
}

// sum writes how often each event has come again. One that goes on is not written singly in the next minute either.
func (l *Log) sum() {
	type times struct {
		event
		n int
	}
	var again []times
	l.mu.Lock()
	for e, n := range l.counted {
		if n == 0 {
			delete(l.counted, e)
			l.tally(e, -1)
			continue
		}
		again = append(again, times{e, n})
		l.counted[e] = 0
	}
	others := l.others
	l.others = map[string]int{}
	l.mu.Unlock()
	slices.SortFunc(again, func(a, b times) int {
		return cmp.Or(cmp.Compare(b.n, a.n), strings.Compare(a.who.Address+a.who.User+a.on, b.who.Address+b.who.User+b.on))
	})
	for _, e := range again {
		e.result += " again"
		l.write(e.event, "times", strconv.Itoa(e.n))
	}
	for _, result := range slices.Sorted(maps.Keys(others)) {
		l.out.Warn(result+": others, too many to name", "times", others[result])
	}
}

func (l *Log) write(e event, more ...string) {
	attrs := []slog.Attr{
		slog.String("action", e.action), slog.String("on", e.on), slog.String("user", e.who.User), slog.String("address", e.who.Address),
		slog.String("listener", e.who.Listener), slog.String("rule", e.rule),
	}
	for i := 0; i+1 < len(more); i += 2 {
		attrs = append(attrs, slog.String(more[i], more[i+1]))
	}
	attrs = slices.DeleteFunc(attrs, func(a slog.Attr) bool { return a.Value.String() == "" })
	l.out.LogAttrs(context.Background(), e.level(), e.result, attrs...)
}

// short returns a text that fits into a line and is nothing but text.
func short(s string, most int) string {
	cut := len(s) > most
	if cut {
		s = s[:most]
	}
	s = text.Printable(strings.ToValidUTF8(s, "?"))
	if cut {
		s += "…"
	}
	return s
}
