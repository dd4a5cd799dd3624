package health

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/wire"
)

func TestUncleanElectionsAreMerged(t *testing.T) {
	s := &Status{}
	s.addUnclean([]string{"a-0: node 1 was elected at 10:00"})
	s.addUnclean([]string{"a-0: node 1 was elected at 10:01", "b-0: node 2 was elected at 10:01", "a-0: node 1 was elected at 11:00"})
	s.judge()
	want := []string{"a-0: node 1 was elected at 10:00", "b-0: node 2 was elected at 10:01", "a-0: node 1 was elected at 11:00"}
	if !slices.Equal(s.Unclean, want) || len(s.Warnings) > 0 {
		t.Errorf("elections %q, warnings %q; want %q", s.Unclean, s.Warnings, want)
	}
	s.addUnclean(slices.Repeat(want[:1], wire.MaxUncleanElections))
	s.judge()
	if len(s.Warnings) != 1 || !s.Healthy {
		t.Errorf("full lists: warnings %q, problems %q; want one warning", s.Warnings, s.Problems)
	}
}
