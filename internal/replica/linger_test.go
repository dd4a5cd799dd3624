package replica

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const testLinger = 5 * time.Millisecond

// countedRounds is a linger with one follower.
type countedRounds struct {
	linger
	Reader
	flushes, wakes atomic.Int64
	inline, sends  atomic.Int64 // those of flushes and wakes that ran on the caller's goroutine
}

func newCountedRounds() *countedRounds {
	c := new(countedRounds)
	c.flush = func() { c.flushes.Add(1) }
	c.runFlush = func() { c.flushes.Add(1); c.inline.Add(1) }
	c.limit.Store(int64(testLinger))
	return c
}

func (c *countedRounds) Wake() { c.wakes.Add(1) }

func (c *countedRounds) Send() { c.wakes.Add(1); c.sends.Add(1) }

// patient submits an append that would wait for longer than the limit, and returns how long it has to.
func (c *countedRounds) patient() time.Duration {
	(&appends{linger: &c.linger, patience: time.Second, bytes: 1, followers: []Reader{c}}).submit(false)
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(0, time.Until(c.due))
}

func TestLingerGrowsSmoothlyWithTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1000
		random := rand.New(rand.NewPCG(1, 2))
		var before time.Duration
		for gap := time.Second; gap > 100*time.Microsecond; gap = gap * 2 / 3 {
			c := newCountedRounds()
			var mean time.Duration
			for range n {
				time.Sleep(time.Duration(random.ExpFloat64() * float64(gap)))
				wait := c.patient()
				if wait > testLinger {
					t.Fatalf("gaps of %v: an append waits for %v", gap, wait)
				}
				mean += wait / n
			}
			if (mean-before).Abs() > testLinger/5 || gap == time.Second && mean > 0 {
				t.Errorf("gaps of %v: the mean wait jumps from %v to %v", gap, before, mean)
			}
			if rounds := c.flushes.Load(); gap < time.Millisecond && rounds > n/4 {
				t.Errorf("gaps of %v: %d rounds for %d appends", gap, rounds, n)
			}
			before = mean
		}
	})
}

func TestLingerEnds(t *testing.T) {
	for name, end := range map[string]func(*linger){
		"at the limit":         func(*linger) { time.Sleep(testLinger) },
		"for a waiting client": func(g *linger) { (&appends{linger: g}).submit(false) },
		"for a large round":    func(g *linger) { (&appends{linger: g, patience: time.Second, bytes: largeRound}).submit(false) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCountedRounds()
			for range 100 {
				c.patient()
			}
			flushes, wakes := c.flushes.Load(), c.wakes.Load()
			end(&c.linger)
			synctest.Wait()
			if flushes, wakes = c.flushes.Load()-flushes, c.wakes.Load()-wakes; flushes != 1 || wakes != 1 {
				t.Errorf("%s: %d flushes and %d messages, want one each", name, flushes, wakes)
			}
		})
	}
}

func TestOnlySmallRoundsOfWaitingCallersRunInline(t *testing.T) {
	for _, test := range []struct {
		send   func(*Notifications)
		bytes  int64
		inline int64
	}{
		{(*Notifications).SendInline, inlineRound, 1},
		{(*Notifications).SendInline, inlineRound + 1, 0},
		{(*Notifications).Send, 1, 0},
	} {
		c := newCountedRounds()
		test.send(&Notifications{appends: appends{linger: &c.linger, bytes: test.bytes, followers: []Reader{c}}})
		got := [...]int64{c.flushes.Load(), c.wakes.Load(), c.inline.Load(), c.sends.Load()}
		if want := [...]int64{1, 1, test.inline, test.inline}; got != want {
			t.Errorf("%d bytes: flushes, messages, and the inline ones of each are %v, want %v", test.bytes, got, want)
		}
	}
}
