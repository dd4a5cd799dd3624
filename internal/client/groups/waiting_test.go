package groups

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestAQueueHasCaughtUpWhenNothingIsDue(t *testing.T) {
	for name, tc := range map[string]struct {
		start, lag int64
		waits      *Waiting
		want       bool
		waiting    int64
	}{
		"at the end":               {10, 0, nil, true, 0},
		"later records wait":       {10, 3, &Waiting{Records: 3}, true, 0},
		"the rest waits":           {4, 3, &Waiting{Records: 3}, true, 3},
		"one record is due":        {4, 3, &Waiting{Records: 2}, false, 2},
		"the waits are unknown":    {4, 3, nil, false, 0},
		"no member has fetched it": {-1, -1, nil, false, 0},
		"settled in Kafka":         {4, 0, nil, true, 0},
		"the lag is unknown":       {4, -1, nil, false, 0},
	} {
		k := key{"jobs", 0}
		o := shareOffsets{lags: map[key]int64{k: tc.lag}, waits: map[key]*Waiting{k: tc.waits}}
		o.starts.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "jobs", At: tc.start}})
		if got, waiting := o.caughtUp(map[string]map[int32]int64{"jobs": {0: 10}}); got != tc.want || waiting.Count() != tc.waiting {
			t.Errorf("%s: got %v and %+v", name, got, waiting)
		}
	}
}
