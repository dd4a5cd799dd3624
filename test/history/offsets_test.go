package history

import "testing"

func TestOffsetsThatGoBack(t *testing.T) {
	commit := func(h *offsetHistory, epoch int32) { h.acknowledged(epoch, h.next()) }
	poll := func(h *offsetHistory, epoch int32, offset int64) { h.polled(epoch, h.floor(epoch), offset) }
	for _, c := range []struct {
		name  string
		wrong int
		run   func(h *offsetHistory)
	}{
		{"in order", 0, func(h *offsetHistory) { poll(h, 1, -1); commit(h, 1); poll(h, 1, 1); commit(h, 1); poll(h, 2, 2) }},
		{"an uncommitted offset is returned", 1, func(h *offsetHistory) { commit(h, 1); poll(h, 1, h.next()); poll(h, 2, 1) }},
		{"the first offset is returned and lost", 1, func(h *offsetHistory) { poll(h, 1, h.next()); poll(h, 2, -1) }},
		{"a new coordinator omits an acknowledged commit", 1, func(h *offsetHistory) { commit(h, 1); commit(h, 1); poll(h, 2, 1) }},
		{"an acknowledgement of an unknown epoch is lost", 1, func(h *offsetHistory) {
			commit(h, 1)
			commit(h, lastEpoch)
			poll(h, 1, 1)
			poll(h, lastEpoch, 1)
		}},
		{"a replaced coordinator is stale", 0, func(h *offsetHistory) { commit(h, 1); commit(h, 2); poll(h, 1, 1) }},
		{"a commit without a response is applied late", 0, func(h *offsetHistory) { h.next(); commit(h, 1); poll(h, 1, 1); poll(h, 1, 1) }},
		{"a commit without a response returns", 1, func(h *offsetHistory) { poll(h, 1, h.next()); commit(h, 1); poll(h, 1, 1) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newOffsetHistory()
			if c.run(h); len(h.wrong) != c.wrong {
				t.Errorf("findings: %q, want %d", h.wrong, c.wrong)
			}
		})
	}
}
