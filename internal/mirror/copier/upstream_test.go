package copier

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestARefillEndsWithWhatTheOriginHadAfterTheFirstCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(partition)
		for i, step := range []struct {
			lag  time.Duration
			ends bool
		}{{-1, false}, {time.Minute, false}, {2 * time.Second, false}, {time.Second, true}, {0, true}} {
			if err := p.checkRefilled(step.lag); (err == nil) != step.ends {
				t.Errorf("second %d, lag %v: %v", i, step.lag, err)
			}
			time.Sleep(time.Second)
		}
	})
}
