package clock

import (
	"testing"
	"time"
)

func TestBackoff(t *testing.T) {
	for failingFor, want := range map[time.Duration]time.Duration{
		0:                     10 * time.Millisecond,
		50 * time.Millisecond: 10 * time.Millisecond,
		3 * time.Second:       300 * time.Millisecond,
		time.Hour:             time.Second,
	} {
		if got := Backoff(failingFor, 10*time.Millisecond, time.Second); got != want {
			t.Errorf("after %v: %v, want %v", failingFor, got, want)
		}
	}
}
