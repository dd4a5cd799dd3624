package voters

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// parse reads nodes, whose ids count from 0. Each word is a rack ("-" for none) and flags: v voter, L leader,
// x down, n not stable yet, c dedicated, r reluctant, ! barred.
func parse(text string) (nodes []Node) {
	for i, word := range strings.Fields(text) {
		has := func(flags string) bool { return strings.ContainsAny(word[1:], flags) }
		n := Node{
			ID: int32(i), Rack: strings.Trim(word[:1], "-"),
			Voter: has("vL"), Leader: has("L"), Healthy: !has("x"), Stable: !has("xn"),
		}
		for flag, fitness := range map[string]Fitness{"c": Dedicated, "r": Reluctant, "!": Barred} {
			if has(flag) {
				n.Fitness = fitness
			}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// apply carries out a promotion or a demotion. A leader that is to be demoted hands over to the voter that
// successor picks, and that one decides again.
func apply(nodes []Node, s Step, successor func(candidates []Node) Node) {
	n := &nodes[s.Node]
	if !n.Leader {
		n.Voter = s.Action == Promote
		return
	}
	n.Leader = false
	nodes[successor(filter(nodes, func(v Node) bool { return v.Voter && v.Healthy && v.ID != n.ID })).ID].Leader = true
}

func TestSteps(t *testing.T) {
	three, five, flexible := Policy{Size: 3}, Policy{Size: 5}, Policy{Size: 5, Flexible: true}
	for _, tc := range []struct {
		name, nodes string
		policy      Policy
		want        string // +id promoted, -id demoted, >id hands over the leadership, ?id awaited, #id blocked
	}{
		{"a second node does not vote", "-L -", three, ""},
		{"two initial voters stay", "-L -v", three, ""},
		{"a single node grows to three", "-L - -", three, "+1 +2"},
		{"not with a node that is down", "-L - -x", three, ""},
		{"not before both are stable", "-L - -n", three, "?2"},
		{"without racks nothing moves", "-L -v -v - -", three, ""},
		{"a vacancy goes to the empty rack", "aL bv a c", three, "+3"},
		{"votes leave a crowded rack", "aL av av b c", three, "+3 -1 +4 -2"},
		{"two racks are better than one", "aL av av b", three, "+3 -2"},
		{"the leader keeps its vote", "av aL bv c", three, "+3 -0"},
		{"a voter that is down keeps its vote", "aL bv cvx c", three, ""},
		{"unless its rack has another", "aL avx bv c", three, "-1 +3"},
		{"no improvement while a voter is down", "aL av bvx c", three, ""},
		{"five voters", "aL bv cv a a b c", five, "+5 +3"},
		{"four nodes make three voters", "aL bv cv av", five, "-3"},
		{"five become three", "aL av bv bv cv", three, "-1 -3"},
		{"but not while one of the three is down", "aL av bv bv cvx", three, ""},
		{"five that would not survive a rack become three", "aL av av bv cv", flexible, "-1 -2"},
		{"unless five are required", "aL av av bv cv", five, ""},
		{"dedicated controllers take the votes", "aL bv cv ac bc cc", three, "+4 -1 +5 -2 +3 >0 -0"},
		{"but not from other racks", "aL bv cv ac ac", three, "+3 >0 -0"},
		{"a broker never votes", "aL bv c!", three, ""},
		{"a draining voter hands over", "aL bv cvr a c", three, "+4 -2"},
		{"unless its successor dies after the promotion", "aL bv cvr cvx", three, "-3"},
		{"another successor then takes over", "aL bv cvr cvx c", three, "-3 +4 -2"},
		{"a third voter dies during a handover", "-L -vx -vr -v", three, "-1"},
		{"a handover among five voters is undone", "-L -v -v -v -vr -vx", five, "-5"},
		{"a move to another rack is undone", "aL av bv cvx", three, "-3"},
		{"a draining voter does not hand over to another rack", "aL bv cvr a", three, ""},
		{"a departing voter does", "aL bv cv! a", three, "+3 -2"},
		{"a dead one leaves first", "aL bv cv!x c", three, "-2 +3"},
		{"without a successor", "aL bv cv!", three, "-2"},
		{"while another voter is down", "aL bvx cv! c", three, "+3 -2"},
		{"but not if the majority needs it", "aL bvx cv!", three, "#2"},
		{"the only voter hands over", "aL! b", three, "+1 >0 -0"},
		{"or stays", "aL! b!", three, "#0"},
		{"unmanaged votes stay", "aL av av b c", Policy{}, ""},
		{"an unmanaged vacancy goes to the empty rack", "aL bv a c", Policy{}, "+3"},
		{"four unmanaged voters become five", "aL av bv bv a c", Policy{}, "+5"},
		{"or stay four", "aL av bv bv", Policy{}, ""},
	} {
		nodes := parse(tc.nodes)
		var got []string
		for s := Next(nodes, tc.policy); s.Action != None && len(got) < 20; s = Next(nodes, tc.policy) {
			sign := map[Action]string{Promote: "+", Demote: "-", Await: "?", Blocked: "#"}[s.Action]
			if s.Action == Demote && nodes[s.Node].Leader {
				sign = ">"
			}
			got = append(got, fmt.Sprint(sign, s.Node))
			if s.Action == Await || s.Action == Blocked {
				break
			}
			apply(nodes, s, func(candidates []Node) Node { return candidates[0] })
		}
		if got := strings.Join(got, " "); got != tc.want {
			t.Errorf("%s (%s): got %q, want %q", tc.name, tc.nodes, got, tc.want)
		}
	}
}

func TestRackAtRisk(t *testing.T) {
	for nodes, want := range map[string]string{
		"av bv cv":       "",
		"av av bv c":     "a",
		"av av bv cx":    "a",
		"av av bv":       "",
		"av av bv c!":    "",
		"av av bv - -":   "",
		"-v -v -v":       "",
		"av b c":         "a",
		"av bv cv cv":    "c",
		"av av bv bv cv": "",
		"av bv bv bv cv": "b",
	} {
		if got := RackAtRisk(parse(nodes)); got != want {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}

// randomCluster returns up to 12 nodes with up to 6 voters, of which a majority is healthy. Node 0 leads.
func randomCluster(rng *rand.Rand) []Node {
	racks, failures := 1+rng.IntN(4), rng.IntN(2)
	for {
		nodes := make([]Node, 1+rng.IntN(12))
		for i := range nodes {
			healthy := i == 0 || rng.IntN(4) >= failures
			nodes[i] = Node{
				ID: int32(i), Rack: string(rune('a' + rng.IntN(racks))),
				Fitness: []Fitness{Dedicated, Ordinary, Ordinary, Ordinary, Reluctant, Barred}[rng.IntN(6)],
				Voter:   i == 0 || i < 6 && rng.IntN(3) > 0, Leader: i == 0, Healthy: healthy, Stable: healthy,
			}
		}
		if hasMajority(votersOf(nodes)) {
			return nodes
		}
	}
}

func votersOf(nodes []Node) []Node { return filter(nodes, func(n Node) bool { return n.Voter }) }

func TestRandomClustersConverge(t *testing.T) {
	for seed := range uint64(5000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes := randomCluster(rng)
		policy := []Policy{{Size: 3}, {Size: 5}, {Size: 5, Flexible: true}}[rng.IntN(3)]
		before := slices.Clone(nodes)
		check := func(ok bool, what string) {
			t.Helper()
			if !ok {
				t.Fatalf("seed %d, %+v: %s\nbefore %+v\nnow    %+v", seed, policy, what, before, nodes)
			}
		}
		allHealthy := !slices.ContainsFunc(nodes, unhealthy)
		staysSafe := allHealthy && len(votersOf(nodes)) == len(Wanted(nodes, policy)) &&
			criticalRack(votersOf(nodes)) == "" && criticalRack(Wanted(nodes, policy)) == ""
		s := Next(nodes, policy)
		for steps := 0; s.Action == Promote || s.Action == Demote; s, steps = Next(nodes, policy), steps+1 {
			check(steps < 30, "the plan does not converge")
			n := nodes[s.Node]
			check(n.Voter == (s.Action == Demote), "the step changes nothing")
			check(s.Action == Demote || n.Healthy && n.Fitness != Barred, "an unfit node is promoted")
			apply(nodes, s, func(candidates []Node) Node { return candidates[rng.IntN(len(candidates))] })
			voters := votersOf(nodes)
			check(hasMajority(voters), "the majority is lost")
			check(!staysSafe || len(voters)%2 == 0 || criticalRack(voters) == "", "a swap worsens the spread")
		}
		voters := votersOf(nodes)
		barred := slices.ContainsFunc(voters, func(n Node) bool { return n.Fitness == Barred })
		check(barred == (s.Action == Blocked), "a barred node votes without a reason")
		check(barred || len(voters) < 3 || len(voters)%2 == 1, "an even number of voters remains")
		if eligible := filter(nodes, func(n Node) bool { return n.Fitness != Barred }); allHealthy && len(eligible) >= 3 {
			check(len(voters) == 3 || len(voters) == policy.Size, "wrong number of voters")
			check(RackAtRisk(nodes) == "" || policy == Policy{Size: 5}, "the racks allow better")
		}
	}
}
