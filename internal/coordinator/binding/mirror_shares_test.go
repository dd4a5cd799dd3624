package binding

import (
	"maps"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestAnUndoRestartsThePartitionsWithoutACopiedOffset(t *testing.T) {
	for name, tt := range map[string]struct {
		copied []int64
		want   map[int32]int64
	}{
		"added partition":        {[]int64{0, -1}, map[int32]int64{0: 0, 1: 0}},
		"reset of one partition": {[]int64{-1, 4}, map[int32]int64{0: 0, 1: 4}},
		"group of the drill":     {[]int64{-1, -1}, map[int32]int64{0: -1, 1: -1}},
	} {
		var progress []shareProgress
		for i, start := range tt.copied {
			progress = append(progress, shareProgress{
				Summary: sharestate.Summary{StartOffset: 9, Replaced: &sharestate.Replaced{StartOffset: start, LeaderEpoch: 1}},
				key:     sharestate.Key{Partition: int32(i)}, partition: &metadata.Partition{},
			})
		}
		if got := revertedStarts(progress); !maps.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
