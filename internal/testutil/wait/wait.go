// Package wait lets tests wait for a condition, in real time or in a synctest bubble.
package wait

import (
	"testing"
	"time"
)

// patience only turns a hang into a failure with a cause, so it is far more than a busy machine needs.
const patience = 2 * time.Minute

// For calls condition until it returns nil. After two minutes it fails the test with the last error.
func For(t testing.TB, what string, condition func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		time.Sleep(pause)
	}
}
