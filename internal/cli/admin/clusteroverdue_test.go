package admin

import (
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/wire"
)

func TestOverdueTransactionsAreNamed(t *testing.T) {
	s := &clusterState{Leader: 1}
	s.addOverdue("orders", 3, wire.AppendOverdueTransaction(nil, 42, 21*time.Minute+time.Millisecond))
	s.addOverdue("payments", 0, wire.AppendOverdueTransaction(nil, 7, time.Hour))
	s.addOverdue("truncated", 0, []byte{1})
	s.judge()
	want := []string{"2 partitions with an overdue transaction that blocks read_committed consumers; run 'txn find-hanging': " +
		"payments-0 from offset 7 for 1h0m0s, orders-3 from offset 42 for 21m0s"}
	if s.Healthy || !slices.Equal(s.Problems, want) {
		t.Errorf("healthy: %v, problems: %q", s.Healthy, s.Problems)
	}
}
