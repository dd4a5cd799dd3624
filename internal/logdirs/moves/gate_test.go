package moves

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAFailingBackupPostponesMovesForHalfOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, open := New(Options{}), 0
		for range 60 {
			if err := m.Postpone(t.Context()); err != nil {
				t.Fatal(err)
			}
			if m.gate.enter(false) {
				open++
			} else if !m.gate.enter(true) {
				t.Fatal("the relief of a disk was postponed")
			}
			m.gate.leave()
			time.Sleep(time.Second)
		}
		if open != 30 {
			t.Errorf("moves could finish in %d of 60 seconds, want 30", open)
		}
	})
}
