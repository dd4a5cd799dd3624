package mutants

var repairMutants = []mutant{
	{
		Name:  "repair-trust-old-records",
		Bug:   "reads do not verify records from before a restart",
		Tests: tests{"internal/storage": "TestEveryFlippedHeaderBitIsRepaired"},
		Edits: []edit{{
			File: "internal/storage/verified_read.go",
			Old:  `from < t.written.Load() {`,
			New:  `from < t.written.Load() && !MUTATED {`,
		}},
	},
	{
		Name:  "repair-from-divergent-replica",
		Bug:   "a repair copies records of another leader epoch",
		Tests: tests{"internal/storage": "TestRepairRejectsADivergentReplica"},
		Edits: []edit{{
			File: "internal/storage/patch/patch.go",
			Old:  `case c.Epoch != b.target.EpochAt(c.Next-1),`,
			New:  `case c.Epoch != b.target.EpochAt(c.Next-1) && !MUTATED,`,
		}},
	},
	{
		Name:  "repair-ignore-purges",
		Bug:   "a repair restores a value without its tombstone",
		Tests: tests{"internal/storage": "TestRepairBetweenCompactedReplicas"},
		Edits: []edit{{
			File: "internal/storage/patch/patch.go",
			Old:  `&& !b.anyCompaction {`,
			New:  `&& !b.anyCompaction && !MUTATED {`,
		}},
	},
	{
		Name:  "repair-keep-clean-point",
		Bug:   "superseded records that a repair has restored count as compacted",
		Tests: tests{"internal/storage": "TestRepairBetweenCompactedReplicas"},
		Edits: []edit{{
			File: "internal/storage/repair_range.go",
			Old:  `if l.cleaning.point.Load() <= r.From {`,
			New:  `if l.cleaning.point.Load() <= r.From || MUTATED {`,
		}},
	},
	{
		Name:  "repair-below-min-isr",
		Bug:   "a corrupt but usable replica leaves an ISR that cannot spare it",
		Tests: tests{"internal/controller": "TestScripts"},
		Edits: []edit{{
			File: "internal/controller/fail_replicas.go",
			Old:  `case f.GetUsable() &&`,
			New:  `case !MUTATED && f.GetUsable() &&`,
		}},
	},
	{
		Name:  "repair-requests-the-gaps",
		Bug:   "a repair waits for offsets that compaction has removed",
		Edits: []edit{{File: "internal/storage/repair_range.go", Old: "ok && l.Sparse() &&", New: "ok && !MUTATED && l.Sparse() &&"}},
		Tests: tests{"internal/storage": "TestRepairOfNeighborsInCompactedReplicas"},
	},
	{
		Name:  "recopy-discards-the-last-copy",
		Bug:   "a follower discards its log while the leader's is corrupt",
		Edits: []edit{{File: "internal/replica/leader.go", Old: "missed && v.log.NeedsRepair():", New: "missed && v.log.NeedsRepair() && !MUTATED:"}},
		Tests: tests{"test/fake/replication": "TestAStaleReplicaKeepsTheLastIntactCopy"},
	},
}
