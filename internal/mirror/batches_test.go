package mirror

import (
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

// FuzzBatches checks that whatever a source sends, only intact batches in order reach the log.
func FuzzBatches(f *testing.F) {
	f.Add([]byte(slices.Concat(record.Empty(3, 6, 1), record.Empty(9, 9, 2))), int64(5), int64(5))
	f.Add([]byte(slices.Concat(record.Empty(5, 5, 1), record.Empty(4, 9, 2))), int64(0), int64(5))
	f.Add([]byte(record.Empty(5, 5, 1)[:30]), int64(0), int64(5))
	f.Fuzz(func(t *testing.T, records []byte, start, end int64) {
		if start < 0 || end < start {
			return
		}
		batches, _ := Response{Records: records, HighWatermark: 1 << 50, LeaderEpoch: 9, First: true}.Batches(start, end)
		next := end
		for i, b := range batches {
			if b.Check() != nil || b.LastOffset() < next || b.BaseOffset() < next && (i > 0 || start < end) || b.LeaderEpoch() > 9 {
				t.Fatalf("accepted offsets %d to %d in epoch %d after offset %d", b.BaseOffset(), b.LastOffset(), b.LeaderEpoch(), next)
			}
			next = b.LastOffset() + 1
		}
	})
}
