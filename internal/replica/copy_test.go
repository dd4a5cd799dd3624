package replica

import (
	"math"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

func TestBridgedBatchesContinueALog(t *testing.T) {
	const start, far = 10, 3 * math.MaxInt32
	known := record.NewEmpty(start + 1)
	known.SetLeaderEpoch(5)
	batches := bridged([]record.Batch{record.NewEmpty(start), known, record.NewEmpty(far)}, start, 2)
	next := int64(start)
	for i, b := range batches {
		wantEpoch := int32(5)
		if i == 0 {
			wantEpoch = 2
		}
		if err := b.Check(); err != nil || b.HasProducerID() || b.BaseOffset() < next || b.LastOffset()-next > math.MaxInt32 || b.LeaderEpoch() != wantEpoch {
			t.Errorf("batch %d has offset %d after %d, and epoch %d: %v", i, b.BaseOffset(), next, b.LeaderEpoch(), err)
		}
		next = b.LastOffset() + 1
	}
	if next != far+1 {
		t.Errorf("the batches end at offset %d", next)
	}
}
