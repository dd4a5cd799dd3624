package sim

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"

	"github.com/chronik-stream/chronik/test/harness/history"
)

// zonesOf returns the racks of a seed that uses the zone relay, and otherwise nil.
func zonesOf(seed uint64) []string {
	if os.Getenv("TEST_RELAY") == "1" || seed > defaultSeeds && seed%7 < 2 {
		return history.Zones
	}
	return nil
}

// switchRelay keeps switching the zone relay if the seed uses it, until stop is called.
func switchRelay(w *history.Workload, seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var switching sync.WaitGroup
	if zonesOf(seed) != nil {
		switching.Go(func() { w.SwitchRelay(ctx, rand.New(rand.NewPCG(seed, 11))) })
	}
	return func() {
		cancel()
		switching.Wait()
	}
}
