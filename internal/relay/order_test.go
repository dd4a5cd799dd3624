package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/replica"
)

// holdOn returns a connection's groups that wait for no object.
func holdOn(r *Relay, q *Queue, partitions ...*replica.Partition) *Held {
	h := &Held{relay: r}
	for _, p := range partitions {
		own, before := r.enterLocked(p, q, nil)
		h.Groups, h.places = append(h.Groups, Group{Partition: p}), append(h.places, place{own: own, before: before})
	}
	return h
}

// librdkafka sends a separate request for each partition.
func TestABlockedConnectionDelaysAnotherOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, partitions := &Relay{}, make([]*replica.Partition, 40)
		for i := range partitions {
			partitions[i] = &replica.Partition{}
		}
		blocked, disk := holdOn(r, &Queue{}, partitions...), make(chan struct{})
		defer close(disk)
		go blocked.InTurn(0, func() { <-disk })
		synctest.Wait()
		other, began := &Queue{}, time.Now()
		for _, p := range partitions[1:] {
			holdOn(r, other, p).InTurn(0, func() {})
		}
		if took := time.Since(began); took != turnWait {
			t.Errorf("the other connection's groups took %v", took)
		}
	})
}

// The earlier group's connection may be blocked by the disk of another partition.
func TestATurnThatDoesNotEndStallsNoOtherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := &Relay{}, &replica.Partition{}
		hold := func() *Held { return holdOn(r, &Queue{}, p) }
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
