package testcluster

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// standstill is how long the clock of a bubble may stand still, in real time. A fake second takes about 50 ms on an
// idle machine; the limit is much higher, so that a busy machine does not fail the test.
const standstill = 5 * time.Minute

// Run runs f in a bubble, in parallel with other tests.
func Run(t *testing.T, f func(*testing.T)) {
	t.Parallel()
	Bubble(t, f)
}

// RunLong is Run for a test that is skipped with -short.
func RunLong(t *testing.T, f func(*testing.T)) {
	SkipShort(t)
	Run(t, f)
}

// SkipShort skips a test with -short, and so under the race detector, which slows whole nodes down tenfold.
func SkipShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too long for -short")
	}
}

// Bubble runs f in a synctest bubble, and ends the process with all stacks if the bubble's
// clock stands still: because of a mutex held across a wait, a wait for something outside of the
// bubble, or a loop without a pause. Such a bubble would never end by itself.
func Bubble(t *testing.T, f func(*testing.T)) {
	var seconds atomic.Int64 // of fake time
	watched, off := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		watch(t.Name(), &seconds, off)
	}()
	defer func() {
		close(off)
		<-watched
	}()
	synctest.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		defer close(stop)
		go func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Second):
					seconds.Add(1)
				}
			}
		}()
		f(t)
	})
}

// watch runs outside of the bubble, where time is real.
func watch(name string, seconds *atomic.Int64, off <-chan struct{}) {
	for last := int64(-1); ; {
		select {
		case <-off:
			return
		case <-time.After(standstill):
		}
		now := seconds.Load()
		if now == last {
			stacks := make([]byte, 8<<20)
			stacks = stacks[:runtime.Stack(stacks, true)]
			fmt.Fprintf(os.Stderr, "%s\n\n%s: the bubble's clock has stood still at second %d for %v of real time\n", stacks, name, now, standstill)
			fmt.Fprintf(os.Stderr, "These goroutines are not durably blocked:\n\n%s\n", strings.Join(stoppingClocks(string(stacks)), "\n\n"))
			os.Exit(2)
		}
		last = now
	}
}

// stoppingClocks returns the stacks of the goroutines that keep the clocks of their bubbles from advancing.
func stoppingClocks(stacks string) []string {
	return slices.DeleteFunc(strings.Split(stacks, "\n\n"), func(stack string) bool {
		state, _, _ := strings.Cut(stack, "\n")
		return !strings.Contains(state, "synctest bubble") || strings.Contains(state, "(durable)")
	})
}
