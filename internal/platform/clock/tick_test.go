package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestUntilTick(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ at, period, want time.Duration }{
		{0, 100 * ms, 100 * ms},
		{1, 100 * ms, 100*ms - 1},
		{230 * ms, 100 * ms, 70 * ms},
		{230 * ms, 25 * ms, 20 * ms},
		{300*ms - 1, 100 * ms, 1},
	} {
		synctest.Test(t, func(t *testing.T) { // its time begins at a full hour
			time.Sleep(c.at)
			if got := UntilTick(c.period); got != c.want {
				t.Errorf("at %v the next tick of %v is in %v, want %v", c.at, c.period, got, c.want)
			}
		})
	}
}
