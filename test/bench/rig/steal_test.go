package rig

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSteal(t *testing.T) {
	const first = "cpu  100 0 0 0 0 0 0 50 7 0\ncpu0 1 1 1 1 1 1 1 1 1 1\n"
	for _, c := range []struct {
		name  string
		stats []string // one a second; the last one stays
		want  string
	}{
		{"the worst second counts", []string{first, "cpu  220 0 0 0 0 0 0 130 99 0", "cpu  400 0 0 0 0 0 0 150 99 0"}, "40%"},
		{"nothing is stolen", []string{first, "cpu  300 0 0 0 0 0 0 50 7 0"}, "0%"},
		{"no such column", []string{"cpu  1 2 3 4"}, "not measured"},
		{"no number", []string{first, "cpu  1 2 3 4 5 6 7 x"}, "not measured"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				reads := 0
				s := watchSteal(func() (processorTicks, error) {
					reads++
					return parseProcessorTicks([]byte(c.stats[min(reads, len(c.stats))-1]))
				})
				time.Sleep(time.Minute)
				s.Stop()
				if got := s.Worst(); !strings.HasPrefix(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}
