package producers

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/chronik-stream/chronik/internal/record"
)

// Recovery applies the barrier after all batches, and a running leader before the new ones. Both must get the state of
// a log that has only the new batches.
func TestForgetBelowCommutesWithLaterBatches(t *testing.T) {
	const barrier, end = 20, 30
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		early, late, fresh := New(), New(), New()
		late.ForgetBelow(barrier) // a new replica learns of the barrier before it has the batches
		for offset := range int64(end) {
			id, epoch := r.Int64N(4), int16(r.IntN(2))
			var b record.Batch
			switch kind := r.IntN(3); {
			case offset >= barrier-4 && offset < barrier: // a restore ends all transactions
				b = abort(barrier-1-offset, epoch, 9)
			case kind == 0:
				b = produced(t, id, epoch, int32(offset), 1)
			case kind == 1:
				b = transactional(t, id, epoch, int32(offset))
			default:
				b = commit(id, epoch)
			}
			b.SetBaseOffset(offset)
			states := []*State{early, late}
			if offset >= barrier {
				early.ForgetBelow(barrier)
				states = append(states, fresh)
			}
			for _, s := range states {
				if _, _, err := s.Apply(b, 0); err != nil {
					t.Fatal(err)
				}
			}
		}
		late.ForgetBelow(barrier)
		for _, s := range []*State{early, late} {
			if !maps.EqualFunc(s.byID, fresh.byID, sameProducer) {
				t.Fatalf("seed %d: got %+v, want %+v", seed, s.All(), fresh.All())
			}
		}
	}
}

func sameProducer(a, b *producer) bool {
	x, y := *a, *b
	clear(x.batches[x.n:])
	clear(y.batches[y.n:])
	return x == y
}
