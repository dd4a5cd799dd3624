package jsonschema

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPatternTimeoutToleratesOnePause(t *testing.T) {
	for name, c := range map[string]struct {
		first, later time.Duration // of the matches
		want         error
	}{
		"a pause":           {time.Hour, time.Millisecond, nil},
		"a brief pause":     {patternTimeout, time.Millisecond, nil},
		"a slow pattern":    {time.Hour, time.Hour, errPatternTimeout},
		"many slow matches": {0, patternTimeout / 4, errPatternTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			next := c.first
			p := &pattern{matches: func(string) (bool, error) {
				took := next
				next = c.later
				time.Sleep(took)
				if took > patternTimeout {
					return false, errors.New("timeout")
				}
				return true, nil
			}}
			var m matcher
			var err error
			for i := 0; i < 10 && err == nil; i++ {
				_, err = m.match(p, "")
			}
			if !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
