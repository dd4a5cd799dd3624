package logging

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestLimiter: each key has its own burst in each interval, and its next line tells how many were left out.
func TestLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			limiter *Limiter
			want    []int // suppressed before each line of 25 s, ten a second
		}{
			{&Limiter{}, []int{0, 99, 99}},
			{&Limiter{Every: 5 * time.Second}, []int{0, 49, 49, 49, 49}},
			{&Limiter{Every: 20 * time.Second, Burst: 2}, []int{0, 0, 198, 0}},
		} {
			got := map[string][]int{}
			for range 250 {
				for _, key := range []string{"a", "b"} {
					if n, ok := c.limiter.Allow(key); ok {
						got[key] = append(got[key], n)
					}
				}
				time.Sleep(100 * time.Millisecond)
			}
			if !slices.Equal(got["a"], c.want) || !slices.Equal(got["b"], c.want) {
				t.Errorf("every %v, burst %d: %v, want %v each", c.limiter.Every, c.limiter.Burst, got, c.want)
			}
			for i := range 3 * maxKeys {
				c.limiter.Allow(fmt.Sprint(i))
			}
			if n := len(c.limiter.keys); n > maxKeys {
				t.Errorf("%d keys are remembered", n)
			}
		}
	})
}

func TestLimiterWarnReportsOnlyNonzeroCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			out     strings.Builder
			limiter Limiter
		)
		log := slog.New(slog.NewTextHandler(&out, nil))
		for i := range 3 {
			limiter.Warn(log, "key", "failed", "try", i)
			time.Sleep(defaultEvery / 2)
		}
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(lines) != 2 || !strings.HasSuffix(lines[0], "msg=failed try=0") || !strings.HasSuffix(lines[1], "msg=failed try=2 suppressed=1") {
			t.Errorf("got %q", lines)
		}
	})
}
