// Package voters decides which nodes vote in the metadata quorum. It is pure: the controller describes the
// members, applies the one change that Next returns, and calls Next again.
//
// Raft changes one voter at a time, and any controller may stop after any change. So a plan depends only on the
// current members, and a new controller continues where the last one stopped.
//
// A voter keeps its vote while it is down. Replacing it would move the whole quorum into the surviving racks
// during an outage. The exception is a voter that fails in the middle of a handover, when there is one voter
// too many.
package voters

import (
	"cmp"
	"slices"
)

// Fitness ranks the nodes of one rack as voters, best first.
type Fitness int8

// The fitness of a node.
const (
	Dedicated Fitness = iota - 1 // it is only a controller
	Ordinary
	Reluctant // it is being drained, and votes only if the size or the spread of the quorum needs it
	Barred    // it must not vote
)

// Node is a member of the cluster.
type Node struct {
	ID      int32
	Rack    string // a node without a rack shares one with no other node
	Fitness Fitness
	Voter   bool
	Leader  bool
	// Healthy is set if the node sends heartbeats and has the metadata log, and Stable if that has lasted long
	// enough to trust it with a vote.
	Healthy, Stable bool
}

// Policy determines how many nodes vote.
type Policy struct {
	// Size is 3 or 5. With 0, every voter keeps its vote, and nodes are promoted only to reach three voters or an
	// odd number.
	Size int
	// Flexible allows three voters instead of five if only three would survive the loss of a rack.
	Flexible bool
}

// Action is what the controller does next.
type Action int8

// The actions of a Step.
const (
	None    Action = iota // no change would improve the voters
	Promote               // give Node a vote
	Demote                // revoke the vote of Node
	Await                 // Node is promoted when it is stable
	Blocked               // Node must lose its vote, but the remaining voters would have no healthy majority
)

// Step is one change of the voters.
type Step struct {
	Action Action
	Node   int32
}

// Next returns the next change. No change leaves the voters without a healthy majority.
func Next(nodes []Node, p Policy) Step {
	current := filter(nodes, func(n Node) bool { return n.Voter })
	wanted := Wanted(nodes, p)
	promote := filter(wanted, func(n Node) bool { return !n.Voter })
	demote := filter(current, func(n Node) bool { return !slices.Contains(wanted, n) })
	if slices.ContainsFunc(wanted, unhealthy) {
		// Improvements can wait until all voters are healthy. Vacancies and barred voters cannot.
		demote = filter(demote, func(n Node) bool { return n.Fitness == Barred || !n.Healthy })
		if len(current)-len(demote) >= len(wanted) {
			promote = nil
		}
		if len(demote) == 0 && len(current) > len(wanted) && len(current)%2 == 0 {
			// A failure has interrupted a handover. Without the failed voter, the quorum tolerates one more
			// failure.
			demote = filter(current, unhealthy)
		}
	}
	if i := slices.IndexFunc(promote, func(n Node) bool { return !n.Stable }); i >= 0 {
		return Step{Await, promote[i].ID}
	}
	// A healthy voter is demoted after its successor is promoted. An unhealthy voter is demoted first, because
	// it only increases the size of a majority.
	surplus := len(current) > len(wanted) || slices.ContainsFunc(demote, unhealthy)
	var blocked Step
	if len(demote) > 0 && surplus {
		n := firstToLeave(demote, current)
		if hasMajority(filter(current, func(v Node) bool { return v != n })) {
			return Step{Demote, n.ID}
		}
		blocked = Step{Blocked, n.ID}
	}
	if len(promote) > 0 {
		return Step{Promote, firstToCome(promote, current).ID}
	}
	return blocked
}

// Wanted returns the nodes that should vote.
func Wanted(nodes []Node, p Policy) []Node {
	pool := filter(nodes, func(n Node) bool { return n.Fitness != Barred && (n.Voter || n.Healthy) })
	incumbents := filter(pool, func(n Node) bool { return n.Voter })
	switch {
	case p.Size == 0 && len(incumbents) > 0:
		if size := max(3, len(incumbents)|1); size <= len(pool) {
			return choose(incumbents, pool, size)
		}
		return incumbents
	case len(pool) < 3: // a second voter would only add a node whose failure stops the cluster
		return choose(incumbents, pool, min(1, len(pool)))
	}
	three := choose(nil, pool, 3)
	if p.Size < 5 || len(pool) < 5 {
		return three
	}
	five := choose(nil, pool, 5)
	if p.Flexible && criticalRack(five) != "" && criticalRack(three) == "" {
		return three
	}
	return five
}

// RackAtRisk returns a rack whose loss would cost the majority of the voters, if the eligible nodes span enough
// racks to prevent that. Otherwise it returns "".
func RackAtRisk(nodes []Node) string {
	racks := map[string]bool{}
	for _, n := range nodes {
		if n.Fitness != Barred && n.Rack != "" {
			racks[n.Rack] = true
		}
	}
	if len(racks) < 3 {
		return ""
	}
	return criticalRack(filter(nodes, func(n Node) bool { return n.Voter }))
}

// criticalRack returns a rack without which the voters have no majority, or "".
func criticalRack(voters []Node) string {
	for _, n := range voters {
		if n.Rack != "" && len(voters)-inRack(voters, n) <= len(voters)/2 {
			return n.Rack
		}
	}
	return ""
}

// choose extends chosen with nodes of the pool until it has size nodes.
func choose(chosen, pool []Node, size int) []Node {
	for len(chosen) < size {
		rest := filter(pool, func(n Node) bool { return !slices.Contains(chosen, n) })
		chosen = append(chosen, slices.MinFunc(rest, func(a, b Node) int {
			return cmp.Or(
				cmp.Compare(inRack(chosen, a), inRack(chosen, b)),
				cmp.Compare(a.Fitness, b.Fitness),
				prefer(a.Voter, b.Voter),
				prefer(a.Healthy, b.Healthy),
				prefer(a.Leader, b.Leader),
				cmp.Compare(a.ID, b.ID),
			)
		}))
	}
	return chosen
}

// firstToLeave picks from the fullest rack, so that the spread holds between the steps.
func firstToLeave(leaving, voters []Node) Node {
	return slices.MinFunc(leaving, func(a, b Node) int {
		return cmp.Or(
			prefer(!a.Healthy, !b.Healthy),
			cmp.Compare(inRack(voters, b), inRack(voters, a)),
			prefer(!a.Leader, !b.Leader),
		)
	})
}

// firstToCome picks from the emptiest rack. The leader's rack is last, because replacing the leader takes an election.
func firstToCome(coming, voters []Node) Node {
	leader := filter(voters, func(n Node) bool { return n.Leader })
	return slices.MinFunc(coming, func(a, b Node) int {
		return cmp.Or(
			cmp.Compare(inRack(voters, a), inRack(voters, b)),
			cmp.Compare(inRack(leader, a), inRack(leader, b)),
		)
	})
}

// inRack counts the nodes in the rack of n.
func inRack(nodes []Node, n Node) (count int) {
	for _, other := range nodes {
		if other.ID == n.ID || n.Rack != "" && other.Rack == n.Rack {
			count++
		}
	}
	return count
}

func hasMajority(voters []Node) bool { return 2*len(filter(voters, unhealthy)) < len(voters) }

func unhealthy(n Node) bool { return !n.Healthy }

// prefer orders true before false.
func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func filter(nodes []Node, keep func(Node) bool) (kept []Node) {
	for _, n := range nodes {
		if keep(n) {
			kept = append(kept, n)
		}
	}
	return kept
}
