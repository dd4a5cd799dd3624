package mutants

var balancerMutants = []mutant{
	{
		Name:  "balancer-ignores-pause",
		Bug:   "a rebalance continues while a node is down",
		Tests: tests{"test/fake/replication": "TestANewNodeTakesItsShare"},
		Edits: []edit{{
			File: "internal/controller/balancer/moves.go",
			Old:  `case len(a.pauses) > 0 && !repairs(m, p):`,
			New:  `case len(a.pauses) > 0 && !repairs(m, p) && !MUTATED:`,
		}},
	},
	{
		Name:  "balancer-refills-emptied-node",
		Bug:   "the balancer refills a node that an operator has emptied",
		Tests: tests{"test/fake/replication": "TestTheBalancerKeepsAnOperatorsWork"},
		Edits: []edit{{
			File: "internal/controller/balancer/cluster.go",
			Old:  `case state == metadata.NodeActive && img.AcceptsReplicas(b):`,
			New:  `case (state == metadata.NodeActive || MUTATED) && img.AcceptsReplicas(b):`,
		}},
	},
	{
		Name:  "controller-drains-last-copy",
		Bug:   "the removal of a dead node with the last copy of a partition is accepted",
		Tests: tests{"test/fake/replication": "TestImpossibleDrainsAreRejected"},
		Edits: []edit{{
			File: "internal/controller/node_states.go",
			Old:  `if last := d.strandedPartitions(ids); len(last) > 0 {`,
			New:  `if last := d.strandedPartitions(ids); len(last) > 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "balancer-fills-destination",
		Bug:   "a copy that no longer fits continues until its destination is full",
		Tests: tests{"test/fake/replication": "TestADrainReplansWhenItsCopyNoLongerFits"},
		Edits: []edit{{
			File: "internal/controller/balancer/copies.go",
			Old:  `if c.Balancing && (`,
			New:  `if !MUTATED && c.Balancing && (`,
		}},
	},
	{
		Name:  "controller-elects-partial-copy",
		Bug:   "an unclean election prefers a replica that is still being added to waiting for the original",
		Tests: tests{"test/fake/replication": "TestAPartialCopyDoesNotReplaceARestartingLeader"},
		Edits: []edit{{
			File: "internal/controller/partition.go",
			Old:  `if e.requested ||`,
			New:  `if MUTATED || e.requested ||`,
		}},
	},
	{
		Name:  "controller-abandons-log-for-partial-copy",
		Bug:   "a failed log is abandoned although only a partial copy can replace it",
		Tests: tests{"internal/controller": "TestScripts"},
		Edits: []edit{{
			File: "internal/controller/fail_replicas.go",
			Old:  `slices.ContainsFunc(replicasBefore(p), may)`,
			New:  `(MUTATED && len(p.Adding) > 0 || slices.ContainsFunc(replicasBefore(p), may))`,
		}},
	},
	{
		Name:  "voters-stay-even",
		Bug:   "a voter that fails during a handover keeps its vote",
		Tests: tests{"internal/cluster/voters": "TestSteps"},
		Edits: []edit{{
			File: "internal/cluster/voters/voters.go",
			Old:  `len(current)%2 == 0 {`,
			New:  `len(current)%2 == 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "balancer-ignores-min-isr",
		Bug:   "a rebalance continues while a partition is below its min ISR",
		Tests: tests{"internal/controller/balancer": "TestARebalanceWaitsForAHealthyCluster"},
		Edits: []edit{{
			File: "internal/controller/balancer/moves.go",
			Old:  `case len(a.short) > 0 &&`,
			New:  `case !MUTATED && len(a.short) > 0 &&`,
		}},
	},
	{
		Name:  "balancer-overcommits-destination",
		Bug:   "moves that start together do not fit on their destination together",
		Tests: tests{"internal/controller/balancer": "TestMovesOfOneStepShareTheFreeSpace"},
		Edits: []edit{{
			File: "internal/controller/balancer/moves.go",
			Old:  `room.take(node, m.Size)`,
			New:  `if !MUTATED { room.take(node, m.Size) }`,
		}},
	},
}
