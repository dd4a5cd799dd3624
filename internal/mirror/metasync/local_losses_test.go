package metasync

import (
	"maps"
	"testing"

	"github.com/chronik-stream/chronik/internal/mirror/mirrorrpc"
)

func TestOnlyReturnedRecordsEndALossHere(t *testing.T) {
	for name, c := range map[string]struct {
		cut  mirrorrpc.Cut
		want map[int]int64
	}{
		"records return":            {mirrorrpc.Cut{Offset: 60}, nil},
		"some records return":       {mirrorrpc.Cut{Offset: 30, Lost: true}, map[int]int64{0: 30}},
		"retention passes the cut":  {mirrorrpc.Cut{Offset: 30, Lost: true, Expired: true}, map[int]int64{0: 10}},
		"retention hides the loss":  {mirrorrpc.Cut{Offset: 70, Expired: true}, map[int]int64{0: 10}},
		"an empty replica leads":    {mirrorrpc.Cut{Lost: true, Expired: true}, map[int]int64{0: 0}},
		"another log loses records": {mirrorrpc.Cut{Index: 1, Offset: 5, Lost: true}, map[int]int64{0: 10, 1: 5}},
		"another log expires":       {mirrorrpc.Cut{Index: 1, Offset: 70, Expired: true}, map[int]int64{0: 10}},
	} {
		if got := updatedEnds(map[int]int64{0: 10}, []mirrorrpc.Cut{c.cut}); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
