package health

import (
	"slices"
	"testing"
)

func TestBrokenLinksAreNamed(t *testing.T) {
	s := &Status{Leader: 2, Nodes: []Node{
		{ID: 1, Addr: "a:9092"}, {ID: 2, Addr: "b:9092"}, {ID: 3, Addr: "c:9092"}, {ID: 4, Addr: "d:9092", Unreached: "connection refused"},
	}}
	// Both ends report the link between 1 and 3. Node 4 is down, and node 9 is not listed.
	s.BrokenLinks = brokenLinks(s.Nodes, [][]int32{{3, 4}, {4, 9}, {1, 4}, nil})
	if want := [][2]int32{{1, 3}}; !slices.Equal(s.BrokenLinks, want) {
		t.Fatalf("broken links %v, want %v", s.BrokenLinks, want)
	}
	s.Nodes = s.Nodes[:3]
	s.judge()
	want := []string{"the link between node 1 and node 3 is down; check the network and firewall between their Raft ports, and their logs for rejected certificates"}
	if s.Healthy || !slices.Equal(s.Problems, want) {
		t.Errorf("healthy: %v, problems: %q", s.Healthy, s.Problems)
	}
}
