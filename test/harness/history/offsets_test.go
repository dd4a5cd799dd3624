package history

import "testing"

func TestOffsetsThatGoBack(t *testing.T) {
	commit := func(h *offsetHistory) { h.acknowledged(h.next()) }
	poll := func(h *offsetHistory, offset int64) { h.polled("node 1", h.floor(), offset) }
	for _, c := range []struct {
		name  string
		wrong int
		run   func(h *offsetHistory)
	}{
		{"in order", 0, func(h *offsetHistory) { poll(h, -1); commit(h); poll(h, 1); commit(h); poll(h, 2) }},
		{"an uncommitted offset is returned", 1, func(h *offsetHistory) { commit(h); poll(h, h.next()); poll(h, 1) }},
		{"the first offset is returned and lost", 1, func(h *offsetHistory) { poll(h, h.next()); poll(h, -1) }},
		{"a coordinator omits an acknowledged commit", 1, func(h *offsetHistory) { commit(h); commit(h); poll(h, 1) }},
		{"a commit without a response is applied late", 0, func(h *offsetHistory) { h.next(); commit(h); poll(h, 1); poll(h, 1) }},
		{"a commit without a response returns", 1, func(h *offsetHistory) { poll(h, h.next()); commit(h); poll(h, 1) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newOffsetHistory()
			if c.run(h); len(h.wrong) != c.wrong {
				t.Errorf("findings: %q, want %d", h.wrong, c.wrong)
			}
		})
	}
}
