package node

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// Each leader that may lack records is told once: not again after a restart, and not while the partition has no leader.
func TestUncleanElectionsAreToldOnce(t *testing.T) {
	u := &uncleanElections{clock: clock.NewManual(0)}
	for _, leader := range []int32{2, metadata.NoLeader, 2, 3, metadata.NoLeader, 3, 2} {
		u.note("orders-0", leader, true)
		u.note("orders-1", 1, true)
	}
	u.note("orders-1", 1, false)
	u.note("orders-1", 2, false)
	u.note("orders-1", 1, true)
	want := []string{
		"orders-0: node 2 was elected at 1970-01-01T00:00:00Z", "orders-1: node 1 was elected at 1970-01-01T00:00:00Z",
		"orders-0: node 3 was elected at 1970-01-01T00:00:00Z", "orders-0: node 2 was elected at 1970-01-01T00:00:00Z",
		"orders-1: node 1 was elected at 1970-01-01T00:00:00Z",
	}
	if got := u.texts(); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
