package history

import (
	"slices"
	"testing"
)

func TestGroupCheckerFindsEachAnomaly(t *testing.T) {
	p := partition{"orders", 0}
	commit := func(h *groupHistory, t *tenure) int64 {
		offset := h.committing(t)
		h.accepted(offset)
		return offset
	}
	takeOver := func(h *groupHistory, resumed int64) int64 {
		b := h.assigned("b", p)
		b.resumed = &resumed
		return commit(h, b)
	}
	for _, tc := range []struct {
		name string
		run  func(h *groupHistory, a *tenure) (final int64)
		want []anomaly
	}{
		{"a clean handover", func(h *groupHistory, a *tenure) int64 { return takeOver(h, commit(h, a)) }, nil},
		{"a zombie is rejected", func(h *groupHistory, a *tenure) int64 {
			final := takeOver(h, commit(h, a))
			h.rejected(h.committing(a))
			return final
		}, nil},
		{"an acknowledgment arrives after the handover", func(h *groupHistory, a *tenure) int64 {
			offset := h.committing(a)
			defer h.accepted(offset)
			return takeOver(h, offset)
		}, nil},
		{"a commit without a response is applied late", func(h *groupHistory, a *tenure) int64 {
			late := h.committing(a)
			commit(h, a)
			return late
		}, nil},
		{"a zombie is accepted", func(h *groupHistory, a *tenure) int64 {
			takeOver(h, commit(h, a))
			return commit(h, a)
		}, []anomaly{twoOwners}},
		{"the successor finds no offset", func(h *groupHistory, a *tenure) int64 {
			commit(h, a)
			return takeOver(h, -1)
		}, []anomaly{lostCommit}},
		{"the last commit disappears", func(h *groupHistory, a *tenure) int64 {
			first := commit(h, a)
			commit(h, a)
			return first
		}, []anomaly{lostCommit}},
		{"a rejected commit is stored", func(h *groupHistory, a *tenure) int64 {
			offset := h.committing(a)
			h.rejected(offset)
			return offset
		}, []anomaly{phantomCommit}},
	} {
		var h groupHistory
		final := tc.run(&h, h.assigned("a", p))
		var got []anomaly
		for _, f := range h.check(map[partition]int64{p: final}) {
			got = append(got, f.anomaly)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: found %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestGroupStability(t *testing.T) {
	p, q, r := partition{"orders", 0}, partition{"orders", 1}, partition{"orders", 2}
	for name, claims := range map[string][]claim{
		"stable":             {{4, []partition{p, q}}, {4, []partition{r}}},
		"different epochs":   {{4, []partition{p, q}}, {3, []partition{r}}},
		"an idle member":     {{4, []partition{p, q, r}}, {4, nil}},
		"no owner":           {{4, []partition{p}}, {4, []partition{r}}},
		"a shared partition": {{4, []partition{p, q}}, {4, []partition{q, r}}},
	} {
		if got := stable(claims, 3); got != (name == "stable") {
			t.Errorf("%s: stable returned %v", name, got)
		}
	}
}
