package binding

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
)

func TestOnlyTheCurrentCoordinatorOverridesAFence(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.create(tableID)
		c := &Transactions{Coordinator: &Coordinator[*txn.Machine]{o: b.tables.o, topic: tableTopic}}
		c.img.Store(b.img)
		markers := &txn.Markers{ID: "id", CoordinatorEpoch: b.epoch}
		var current, replaced markerTarget
		c.overrideFence(t.Context(), markers, &current, 9)
		b.publish(b.leadership(tableID, 2, 2))
		c.overrideFence(t.Context(), markers, &replaced, 9)
		if current.overrides != 9 || replaced.overrides != 0 {
			t.Errorf("the coordinator overrides epoch %d, and %d after it was replaced; want 9 and 0", current.overrides, replaced.overrides)
		}
	})
}
