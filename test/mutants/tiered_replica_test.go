package mutants

var tieredReplicaMutants = []mutant{
	{
		Name:  "tier-evict-unuploaded",
		Bug:   "local retention deletes segments that are not in the store",
		Tests: tests{"internal/storage": "TestLocalRetentionDeletesOnlyUploadedSegments"},
		Edits: []edit{{
			File: "internal/storage/retention.go",
			Old:  `if o.Tiered {`,
			New:  `if o.Tiered && !MUTATED {`,
		}},
	},
	{
		Name:  "tier-restart-not-durable",
		Bug:   "a restarted replica does not save the leader's epochs and producer state",
		Tests: tests{"internal/storage": "TestARestartFromAPrefixSurvivesPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/truncate.go",
			Old:  `if cut.prefixProducers != nil {`,
			New:  `if cut.prefixProducers != nil && !MUTATED {`,
		}},
	},
	{
		Name:  "tier-divergent-leader",
		Bug:   "a leader keeps a log that diverges below the tiered end",
		Tests: tests{"test/fake/replication": "TestTheStoreWinsAnUncleanElection"},
		Edits: []edit{{
			File: "internal/replica/tier_align.go",
			Old:  `epoch != t.LastEpoch`,
			New:  `epoch != t.LastEpoch && !MUTATED`,
		}},
	},
	{
		Name:  "tier-commit-aborted",
		Bug:   "a rewritten marker commits an aborted transaction",
		Tests: tests{"test/fake/replication": "TestTheStoreWinsAnUncleanElection"},
		Edits: []edit{{
			File: "internal/replica/tier_align.go",
			Old:  `Commit: commit}`,
			New:  `Commit: commit || MUTATED}`,
		}},
	},
}
