package cluster

import (
	"cmp"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"
	"weak"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A quick client that goes from the answer to a creation to another broker finds the topic there.
func TestEveryBrokerShowsWhatWasCreated(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, _ *node) {
		for round := range 20 {
			for _, n := range w.nodes {
				name := fmt.Sprintf("by-%d-%d", n.id, round)
				if _, err := n.create(name); err != nil {
					t.Fatal(err)
				}
				for _, other := range w.nodes {
					if other.c.Image().TopicByName(name) == nil {
						t.Errorf("node %d answered the creation of %s before node %d had it", n.id, name, other.id)
					}
				}
				grow := &clusterv1.CreatePartitions{Topics: []*clusterv1.CreatePartitions_Topic{{Name: name, Count: 5}}}
				if _, err := n.c.Submit(t.Context(), &clusterv1.Command{Kind: &clusterv1.Command_CreatePartitions{CreatePartitions: grow}}); err != nil {
					t.Fatal(err)
				}
				for _, other := range w.nodes {
					if have := len(other.c.Image().TopicByName(name).Partitions); have != 5 {
						t.Errorf("node %d answered that %s has 5 partitions when node %d had %d", n.id, name, other.id, have)
					}
				}
			}
		}
	})
}

func TestEveryBrokerHasNodeStatesAndReassignmentsWhenSubmitReturns(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		if _, err := leader.create("orders"); err != nil {
			t.Fatal(err)
		}
		submit := func(cmd *clusterv1.Command) {
			t.Helper()
			answer, err := leader.c.Submit(t.Context(), cmd)
			if err = cmp.Or(err, metadata.AnswerError(answer)); err != nil {
				t.Fatal(err)
			}
			for _, other := range w.nodes {
				if have, want := other.c.Image().Index(), answer.GetIndex(); have < want {
					t.Errorf("%v: node %d is at index %d, want %d", cmd, other.id, have, want)
				}
			}
		}
		for _, n := range w.nodes {
			for _, state := range []metadata.NodeState{metadata.NodeCordoned, metadata.NodeActive} {
				submit(&clusterv1.Command{Kind: &clusterv1.Command_SetNodeStates{
					SetNodeStates: &clusterv1.SetNodeStates{NodeIds: []int32{n.id}, State: clusterv1.AdminState(state)},
				}})
			}
			submit(&clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{
				AlterPartitionReassignments: &clusterv1.AlterPartitionReassignments{Topics: []*clusterv1.AlterPartitionReassignments_Topic{{
					Name: "orders", Partitions: []*clusterv1.AlterPartitionReassignments_Partition{{Replicas: []int32{n.id}}},
				}}},
			}})
		}
	})
}

// A broker that has just died delays the answer to a creation only for a moment.
func TestCreationWithoutABroker(t *testing.T) {
	threeBrokers(t, func(t *testing.T, w *world, leader *node) {
		w.followers(leader)[0].crash()
		start := time.Now()
		if _, err := leader.create("orders"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > 2*awaitBrokersTimeout {
			t.Errorf("the creation took %v", took)
		}
	})
}

func TestTheControllerReleasesOldImages(t *testing.T) {
	threeBrokers(t, func(t *testing.T, _ *world, leader *node) {
		var images []weak.Pointer[metadata.Image]
		for i := range 20 {
			if _, err := leader.create(fmt.Sprint("topic-", i)); err != nil {
				t.Fatal(err)
			}
			images = append(images, weak.Make(leader.c.Image()))
		}
		runtime.GC()
		kept := slices.DeleteFunc(images, func(p weak.Pointer[metadata.Image]) bool { return p.Value() == nil })
		if len(kept) > 10 {
			t.Errorf("%d of 20 images are still in memory", len(kept))
		}
	})
}
