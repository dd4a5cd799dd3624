package mutants

var balancerMutants = []mutant{
	{
		Name:  "balancer-ignores-pause",
		Bug:   "a rebalance continues while a node is down",
		Tests: tests{"test/replication": "TestANewNodeTakesItsShare"},
		Edits: []edit{{
			File: "internal/controller/balancer/moves.go",
			Old:  `case len(a.pauses) > 0 && !repairs(m, p):`,
			New:  `case len(a.pauses) > 0 && !repairs(m, p) && !MUTATED:`,
		}},
	},
	{
		Name:  "balancer-refills-emptied-node",
		Bug:   "the balancer refills a node that an operator has emptied",
		Tests: tests{"test/replication": "TestTheBalancerKeepsAnOperatorsWork"},
		Edits: []edit{{
			File: "internal/controller/balancer/cluster.go",
			Old:  `case state == metadata.NodeActive && img.AcceptsReplicas(b):`,
			New:  `case (state == metadata.NodeActive || MUTATED) && img.AcceptsReplicas(b):`,
		}},
	},
	{
		Name:  "controller-drains-last-copy",
		Bug:   "the removal of a dead node with the last copy of a partition is accepted",
		Tests: tests{"test/replication": "TestImpossibleDrainsAreRejected"},
		Edits: []edit{{
			File: "internal/controller/node_states.go",
			Old:  `if last := d.strandedPartitions(ids); len(last) > 0 {`,
			New:  `if last := d.strandedPartitions(ids); len(last) > 0 && !MUTATED {`,
		}},
	},
}
