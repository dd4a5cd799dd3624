package health

import (
	"slices"
	"strings"
	"testing"
)

func TestAdviceForPartitionsWithoutALeader(t *testing.T) {
	list := []Leaderless{
		NewLeaderless("orders", 0, []int32{1, 2, 3}, []int32{3}, []int32{3}, Eligible{}),
		NewLeaderless("orders", 2, []int32{2, 3}, nil, []int32{3}, Eligible{LastKnown: []int32{3}}),
		NewLeaderless("clicks", 1, []int32{3}, []int32{3}, []int32{3}, Eligible{}),
		NewLeaderless("clicks", 2, []int32{1, 2, 3}, []int32{3}, []int32{2, 3}, Eligible{Replicas: []int32{2}}),
		NewLeaderless("soon", 0, []int32{1, 2}, []int32{1}, []int32{2}, Eligible{}), // node 1 is back
	}
	want := []string{
		"clicks:2: start node 2 or 3, which may have records that the others lack. Only if it is permanently lost, abandon those records: 'chronik-server partition elect --unclean clicks:2'",
		"clicks:1: start node 3; no live node has a replica. Only if it is permanently lost, restart the partitions empty: 'chronik-server partition move clicks:1 --from 3', then 'chronik-server partition elect --unclean clicks:1'",
		"orders:0,2: start node 3, which may have records that the others lack. Only if it is permanently lost, abandon those records: 'chronik-server partition elect --unclean orders:0,2'",
	}
	if got := Advice(list); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestAdviceWarnsOfLosingSchemas(t *testing.T) {
	for _, replicas := range [][]int32{{3}, {1, 3}} {
		got := Advice([]Leaderless{NewLeaderless("__schema_registry", 0, replicas, []int32{3}, []int32{3}, Eligible{})})
		if len(got) != 2 || got[1] != RegistryLossWarning || !strings.Contains(got[1], "before an unclean election") {
			t.Errorf("replicas %v: %q", replicas, got)
		}
	}
}

func TestAdviceDoesNotAbandonTheRecordsOfAnotherNode(t *testing.T) {
	var list []Leaderless
	for p, node := range []int32{2, 2, 2, 2, 2, 2, 3} {
		list = append(list, NewLeaderless("orders", int32(p), []int32{node, 1}, []int32{node}, []int32{node}, Eligible{}))
	}
	for want, partitions := range map[string][]Leaderless{"--unclean orders'": list[:6], "--unclean orders:0,1,2,3,4,5'": list} {
		if got := Advice(partitions)[0]; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceAfterTheDisksOfAllReplicasHaveFailed(t *testing.T) {
	all := []int32{1, 2, 3}
	got := strings.Join(Advice([]Leaderless{
		NewLeaderless("up", 0, all, []int32{2}, all, Eligible{Replicas: []int32{1}}),
		NewLeaderless("down", 0, all, []int32{3}, all, Eligible{Replicas: []int32{1}}),
		NewLeaderless("none", 0, all, nil, all, Eligible{LastKnown: []int32{2}}),
		NewLeaderless("dead", 0, all, nil, all, Eligible{Replicas: []int32{3}}),
	}, 1, 2), "\n")
	for _, want := range []string{
		"move up:0 --to 2", "move up:0 --from 2", "move down:0 --to 3", "move down:0 --from 3", "bring back any other replica",
		"down:0: start node 3, or repair or mount the offline or replaced disk of node 1;",
		"add a node with a new ID, then 'chronik-server partition move dead:0 --from 3'",
		"move none:0 --to 2', then 'chronik-server node replace-disk 2 ",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceMovesNoHealthyPartitions(t *testing.T) {
	var list []Leaderless
	nodes := []int32{1, 2}
	for p := range int32(6) {
		list = append(list, NewLeaderless("orders", p, nodes, nodes[:1], nodes, Eligible{}))
	}
	for _, running := range [][]int32{nodes, {3}} {
		if got := Advice(list, running...)[0]; strings.Contains(got, "move orders ") || !strings.Contains(got, "move orders:0,1,2,3,4,5 ") {
			t.Errorf("got %q", got)
		}
	}
}
