package health

import (
	"slices"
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

func TestReplicasAgreeWithTheListedReassignments(t *testing.T) {
	before, during, after := []int32{1, 2}, []int32{1, 3, 2}, []int32{1, 3}
	partitions := kadm.PartitionDetails{
		0: {Topic: "orders", Partition: 0, Replicas: before, ISR: before}, // its move starts before the listing, and ends after it
		1: {Topic: "orders", Partition: 1, Replicas: during, ISR: before}, // ends before the listing
		2: {Topic: "orders", Partition: 2, Replicas: before, ISR: before}, // starts after the listing
	}
	m := &Placement{
		Topics: kadm.TopicDetails{"orders": {Partitions: partitions}},
		Moving: map[string]map[int32]kmsg.ListPartitionReassignmentsResponseTopicPartition{"orders": {0: {Replicas: during}}},
	}
	err := m.reconcile(t.Context(), settledBroker{{Replicas: after}, {Partition: 1, Replicas: after}, {Partition: 2, Replicas: during}})
	for i, want := range [][]int32{during, after, before} {
		if got := partitions[int32(i)].Replicas; err != nil || !slices.Equal(got, want) {
			t.Errorf("partition %d: replicas %v, error %v; want %v", i, got, err, want)
		}
	}
}
