package verify

import (
	"slices"
	"testing"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestOnlyAnUnchangedHighWatermarkHasStalled(t *testing.T) {
	// The partitions are stalled, busy, just written, truncated, and new.
	before := &adminv1.InspectSourceResponse_Topic{HighWatermarks: []int64{1, 1, 1, 1}, LogEnds: []int64{2, 2, 1, 2}}
	now := &adminv1.InspectSourceResponse_Topic{HighWatermarks: []int64{1, 2, 1, 1, 0}, LogEnds: []int64{3, 3, 2, 1, 1}}
	if got := stalled(before, now); !slices.Equal(got, []int{0}) {
		t.Errorf("got partitions %v, want only 0", got)
	}
	now.LogEnds = nil
	if got := stalled(before, now); len(got) > 0 {
		t.Errorf("got partitions %v from a broker that reports no log ends", got)
	}
}
