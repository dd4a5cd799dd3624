package health

import (
	"strings"
	"testing"
)

func TestUsersTopicsAreNamedFirst(t *testing.T) {
	for names, want := range map[string]string{
		"__consumer_offsets-0 __transaction_state-1 __mine-0 a-b-1": "__mine-0, a-b-1, plus 2 of internal topics",
		"__consumer_offsets-0": "__consumer_offsets-0",
	} {
		if got := somePartitions(strings.Fields(names)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
