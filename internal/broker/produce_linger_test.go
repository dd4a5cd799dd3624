package broker

import (
	"testing"
	"time"
)

func TestCadence(t *testing.T) {
	const ms = time.Millisecond
	// Each cycle has a request after each pause, and then all responses.
	for _, test := range []struct {
		name       string
		pauses     []time.Duration
		span, want time.Duration
	}{
		{"single records", []time.Duration{20 * ms}, 0, 0},
		{"single records from several threads", []time.Duration{2 * ms, 2 * ms}, 0, 0},
		{"synchronous batches", []time.Duration{3 * ms}, 3 * ms, 0},
		{"synchronous batches with event times", []time.Duration{3 * ms}, 50 * ms, 0},
		{"synchronous batches in two requests", []time.Duration{3 * ms, ms / 10}, 3 * ms, 0},
		{"a backlog behind the in-flight limit", []time.Duration{0, 0, 0, 0, 0}, 50 * ms, 0},
		{"lingering", []time.Duration{20 * ms}, 2 * ms, 6 * ms},
		{"lingering and pipelining", []time.Duration{4 * ms, 4 * ms}, 4 * ms, 12 * ms},
		{"pipelining with event times", []time.Duration{ms, ms}, 50 * ms, 3 * ms},
	} {
		var c cadence
		var got time.Duration
		now := time.Unix(0, 0)
		for range 200 {
			for _, pause := range test.pauses {
				now = now.Add(pause)
				got = c.request(now, test.span)
			}
			now = now.Add(ms)
			for range test.pauses {
				c.response(now)
			}
		}
		if got.Round(time.Microsecond) != test.want {
			t.Errorf("%s: the patience is %v, want %v", test.name, got, test.want)
		}
	}
}
