package health

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProgressIgnoresFutureReplicas(t *testing.T) {
	with := func(size int64, future bool) kadm.DescribedLogDir {
		return kadm.DescribedLogDir{Topics: kadm.DescribedLogDirTopics{"t": {0: {Topic: "t", Size: size, IsFuture: future}}}}
	}
	dirs := kadm.DescribedAllLogDirs{1: {"/a": with(5, true), "/b": with(100, false)}, 2: {"/a": with(40, false), "/b": with(1, true)}}
	for range 50 { // the order of a map varies
		m := Move{Topic: "t", Adding: []int32{2}}
		m.measure(1, dirs)
		if *m.Copied != 40 || *m.Size != 100 {
			t.Fatalf("got %d of %d bytes, want 40 of 100", *m.Copied, *m.Size)
		}
	}
}

func TestAMoveWaitsForAnOfflineReplica(t *testing.T) {
	m := &Placement{Nodes: []Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, Fenced: true}}}
	p := kadm.PartitionDetail{Leader: 1, Replicas: []int32{1, 2, 3, 4}, ISR: []int32{1}, OfflineReplicas: []int32{3, 4}}
	got := m.waitsFor(p, kmsg.ListPartitionReassignmentsResponseTopicPartition{Replicas: p.Replicas, AddingReplicas: []int32{2, 3, 4}})
	if want := "node 4, which is down; node 3, whose replica is offline; copying to node 2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
