package health

import (
	"cmp"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// brokenLinks returns each link once, lower id first. lost holds the report of each node. A peer that this
// command cannot reach either is probably down, which is a separate problem.
func brokenLinks(nodes []Node, lost [][]int32) [][2]int32 {
	links := [][2]int32{}
	for i, n := range nodes {
		for _, peer := range nodes {
			if peer.reachable() && slices.Contains(lost[i], peer.ID) {
				links = append(links, [2]int32{min(n.ID, peer.ID), max(n.ID, peer.ID)})
			}
		}
	}
	slices.SortFunc(links, func(a, b [2]int32) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) })
	return slices.Compact(links)
}

func (s *Status) linkProblems() (problems []problem.Problem) {
	for _, link := range s.BrokenLinks {
		problems = append(problems, problem.BrokenLink(link[0], link[1]))
	}
	return problems
}
