package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/replica"
)

// The earlier group's connection may be blocked by the disk of another partition.
func TestATurnThatDoesNotEndStallsNoOtherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := &Relay{}, &replica.Partition{}
		hold := func() *Held {
			own, before := r.enterLocked(p, nil)
			return &Held{relay: r, Groups: []Group{{Partition: p}}, places: []place{{own: own, before: before}}}
		}
		blocked, began := hold(), time.Now()
		hold().InTurn(0, func() {})
		hold().InTurn(0, func() {})
		if took := time.Since(began); took != turnWait || !r.Holds(p) {
			t.Errorf("two later groups took %v; the blocked one counts as held: %t", took, r.Holds(p))
		}
		blocked.InTurn(0, func() {})
		if r.Holds(p) {
			t.Error("the partition still has held batches")
		}
	})
}
