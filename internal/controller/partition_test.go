package controller

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// The last known leader's log has failed, and the other replicas are being added. None of them takes its place: they have a part of its records at the most. One
// that was there before may.
func TestAddedReplicasReplaceNoFailedLog(t *testing.T) {
	ends := map[int32]LogEnd{1: {Epoch: 4, Offset: 2}, 2: {Epoch: -1}, 3: {Failed: true}}
	e := election{
		broker:  func(id int32) *metadata.Broker { return &metadata.Broker{ID: id} },
		logEnds: func(*metadata.Partition, Inquiry) (map[int32]LogEnd, bool) { return ends, true },
	}
	p := &metadata.Partition{Leader: metadata.NoLeader, Replicas: []int32{1, 3, 2}, Directories: make([]metadata.ID, 3), LastKnownELR: []int32{3}, Adding: []int32{1, 2}}
	if n, _ := e.next(p); n.Leader != metadata.NoLeader {
		t.Errorf("broker %d leads with a part of the records", n.Leader)
	}
	p.Adding = []int32{2}
	if n, _ := e.next(p); n.Leader != 1 || !n.Recovering {
		t.Errorf("broker %d leads, recovering %v; want 1, which may lack records", n.Leader, n.Recovering)
	}
	p.Adding, e.unclean = []int32{1, 2}, true
	if n, _ := e.next(p); n.Leader != metadata.NoLeader {
		t.Errorf("broker %d leads after an automatic unclean election", n.Leader)
	}
	e.requested = true
	if n, _ := e.next(p); n.Leader != 1 {
		t.Errorf("broker %d leads after a requested unclean election; want 1", n.Leader)
	}
}
