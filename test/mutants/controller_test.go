package mutants

var controllerMutants = []mutant{
	{
		Name:  "controller-keeps-leader-epoch",
		Bug:   "a new leader has the epoch of the one before",
		Tests: tests{"internal/controller": "TestRandomFailures", "internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/partition.go",
			Old:  `if n.Leader != p.Leader || unclean {`,
			New:  `if (n.Leader != p.Leader || unclean) && !MUTATED {`,
		}},
	},
	{
		Name:  "controller-answers-uncommitted-isr",
		Bug:   "a change of an in-sync set is answered that did not fit into the entry",
		Tests: tests{"internal/controller": "TestScripts", "internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/alter_partition.go",
			Old:  `return nil, metadata.CodeRequestTimedOut`,
			New: `
				if MUTATED {
					return n, metadata.CodeNone
				}
				return nil, metadata.CodeRequestTimedOut`,
		}},
	},
	{
		Name:  "controller-fenced-joins-isr",
		Bug:   "a fenced broker enters an in-sync set",
		Tests: tests{"internal/controller": "TestNothingCommittedIsLost", "internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/alter_partition.go",
			Old:  `if !d.mayJoin(p, m) {`,
			New:  `if !d.mayJoin(p, m) && !MUTATED {`,
		}},
	},
	{
		Name:  "controller-keeps-unclean-member",
		Bug:   "a broker that may have lost records stays in the in-sync sets",
		Tests: tests{"internal/controller": "TestNothingCommittedIsLost", "internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/partition.go",
			Old:  `if len(p.Replicas) == 1 || e.minISR == 0 && len(members) == 1 {`,
			New:  `if len(p.Replicas) == 1 || e.minISR == 0 && len(members) == 1 || MUTATED {`,
		}},
	},
	{
		Name:  "controller-counts-on-absent",
		Bug:   "a broker leads that nobody has heard since the others returned",
		Tests: tests{"internal/controller": "TestScripts", "internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/partition.go",
			Old:  `if d.img.Replicates() {`,
			New: `
				if MUTATED {
					e.absent = nil
				}
				if d.img.Replicates() {`,
		}},
	},
	{
		Name:  "controller-keeps-absent-leader",
		Bug:   "an absent leader keeps its partitions though a member of the in-sync set is back",
		Tests: tests{"internal/controller": "TestScripts", "internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/partition.go",
			Old:  `return e.returned != nil && e.absent[p.Leader] && p.Leader != e.returned.ID && slices.Contains(p.ISR, e.returned.ID)`,
			New:  `return e.returned != nil && e.absent[p.Leader] && p.Leader != e.returned.ID && slices.Contains(p.ISR, e.returned.ID) && !MUTATED`,
		}},
	},
	{
		Name:  "controller-compares-no-logs",
		Bug:   "after all replicas were down the first one to return leads, whatever it has lost",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/controller/partition.go",
			Old:  `if e.logEnds == nil || len(available)+len(offline)+down == 1 {`,
			New:  `if e.logEnds == nil || len(available)+len(offline)+down == 1 || MUTATED {`,
		}},
	},
	{
		Name:  "feature-raised-past-an-old-node",
		Bug:   "a feature level is raised although a registered node does not support it",
		Tests: tests{"internal/controller": "TestFeaturesInARollingUpgrade"},
		Edits: []edit{{
			File: "internal/controller/features.go",
			Old:  `if !b.Supports(name, level) {`,
			New:  `if !b.Supports(name, level) && !MUTATED {`,
		}},
	},
	{
		Name:  "feature-takes-over-a-users-topic",
		Bug:   "a feature is enabled while a user's topic has the name of its internal topic",
		Tests: tests{"internal/controller": "TestAUsersTopicWithAReservedNameBlocksItsFeature"},
		Edits: []edit{{
			File: "internal/controller/features.go",
			Old:  `if inTheWay != "" {`,
			New:  `if inTheWay != "" && !MUTATED {`,
		}},
	},
}
