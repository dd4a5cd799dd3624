package raftrpc

import (
	"testing"
	"time"
)

// Only a silence between two contacts of one leadership is lateness. After a long one the node was away.
func TestContacts(t *testing.T) {
	const ms = time.Millisecond
	c := contacts{interval: 40 * ms, away: time.Second, last: map[int32]contact{}}
	now := time.Now()
	in := leaderTerm{1, 3}
	hear := func(after time.Duration, in leaderTerm, want time.Duration) {
		t.Helper()
		now = now.Add(after)
		c.note(2, in, now)
		if got := c.late.Recent(now).Round(ms); got != want {
			t.Errorf("the lateness is %v, want %v", got, want)
		}
	}
	if _, ok := c.silence(2, in, now); ok {
		t.Error("a node that was never heard is silent for a while")
	}
	hear(0, in, 0)
	hear(40*ms, in, 0)
	hear(100*ms, in, 60*ms)
	hear(2*time.Second, in, 57*ms)
	hear(500*ms, leaderTerm{1, 4}, 57*ms)
	if silence, ok := c.silence(2, leaderTerm{1, 4}, now.Add(ms)); !ok || silence != ms {
		t.Errorf("silent for %v, %v", silence, ok)
	}
	if _, ok := c.silence(2, in, now); ok {
		t.Error("a contact counts for an earlier term")
	}
}

// An answer in a later term is no sign of life for this leadership: raft has to hear of that term.
func TestAnswersOfALaterTerm(t *testing.T) {
	c := contacts{last: map[int32]contact{}}
	in, now := leaderTerm{1, 5}, time.Now()
	c.hearResponse(2, in, 5, now)
	if _, heard := c.silence(2, in, now); !heard {
		t.Error("an answer in the same term does not count")
	}
	c.hearResponse(2, in, 6, now)
	if _, heard := c.silence(2, in, now); heard {
		t.Error("an answer in a later term counts")
	}
}
