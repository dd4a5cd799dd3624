package loop

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestPossibleLossWithEqualLogs(t *testing.T) {
	end := controller.LogEnd{Offset: 58, Epoch: 7}
	q := &inquiry{ends: map[int32]controller.LogEnd{1: end, 2: end}}
	const want = "records acknowledged after offset 58 of leader epoch 7; broker 2 (up to offset 58 of leader epoch 7) has no later records"
	if got := q.possibleLoss(&metadata.Partition{Leader: 1, Replicas: []int32{1, 2}}); got != want {
		t.Errorf("got %q", got)
	}
}
