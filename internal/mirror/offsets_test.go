package mirror

import (
	"testing"

	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func TestCapKeepsTheEpochThatRevealsLostRecords(t *testing.T) {
	copied := &mirrorv1.PartitionStatus{HighWatermark: 120, LastEpoch: 3}
	for position, want := range map[Position]Position{
		{110, 1}:  {110, 1},
		{180, 4}:  {120, 3},
		{180, 0}:  {120, 0},
		{180, -1}: {120, 3},
	} {
		if got := position.Cap(copied); got != want {
			t.Errorf("%v is capped at %v, want %v", position, got, want)
		}
	}
}
