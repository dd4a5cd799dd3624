package clock

import (
	"testing"
	"time"
)

func TestLateness(t *testing.T) {
	const ms = time.Millisecond
	var l Lateness
	now := time.Now()
	timeout := func(want time.Duration) {
		t.Helper()
		if got := l.Timeout(200*ms, now).Round(ms); got != want {
			t.Errorf("the timeout is %v, want %v", got, want)
		}
	}
	timeout(200 * ms)
	l.Note(30*ms, now)
	timeout(200 * ms) // 150 ms would do
	l.Note(100*ms, now)
	timeout(500 * ms)
	l.Note(20*ms, now.Add(ms))
	timeout(500 * ms)
	l.Note(5*time.Second, now)
	timeout(1000 * ms)
	l = Lateness{}
	l.Note(160*ms, now)
	now = now.Add(latenessHalfLife)
	timeout(400 * ms)
	now = now.Add(time.Hour)
	timeout(200 * ms)
}
