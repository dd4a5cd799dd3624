package mutants

var backupUploadMutants = []mutant{
	{
		Name:  "backup-compaction-passes-cut",
		Bug:   "a point lacks a value that compaction removed in favor of a later record",
		Tests: tests{"internal/backup": "TestACutThatTheLogHasPassedIsVoid"},
		Edits: []edit{{
			File: "internal/backup/job.go",
			Old:  `j.log.CompactionReach() > cut.GetCompactedTo()`,
			New:  `j.log.CompactionReach() > cut.GetCompactedTo() && !MUTATED`,
		}},
	},
	{
		Name:  "backup-misses-tombstone",
		Bug:   "a backup continues although it lacks a purged tombstone",
		Tests: tests{"internal/backup": "TestAChainThatMissesATombstoneStartsAgain"},
		Edits: []edit{{
			File: "internal/backup/job.go",
			Old:  `return purgeOffset <= p.End ||`,
			New:  `return MUTATED || purgeOffset <= p.End ||`,
		}},
	},
	{
		Name:  "backup-ignores-divergence",
		Bug:   "a backup keeps records that an unclean election has discarded",
		Tests: tests{"internal/backup": "TestAChainThatDivergesStartsAgain"},
		Edits: []edit{{
			File: "internal/backup/job.go",
			Old:  `p.LastEpoch == j.epochAt(p.End-1)`,
			New:  `(p.LastEpoch == j.epochAt(p.End-1) || MUTATED)`,
		}},
	},
	{
		Name:  "backup-sweeps-tiered-objects",
		Bug:   "the sweeper deletes tiered objects that a point refers to",
		Tests: tests{"test/fake/objectstore": "TestPointsKeepDeletedTopicsUntilTheyExpire"},
		Edits: []edit{{
			File: "internal/backup/sweep.go",
			Old:  `return used`,
			New:  `return used && !MUTATED`,
		}},
	},
	{
		Name:  "backup-log-start-after-cut",
		Bug:   "a point lacks records that were deleted after its cut",
		Tests: tests{"internal/replica": "TestAHoldReportsTheLogStartFromBeforeIt"},
		Edits: []edit{{
			File: "internal/replica/hold.go",
			Old:  `c.Start = min(c.Start, before.Start)`,
			New:  `if !MUTATED { c.Start = min(c.Start, before.Start) }`,
		}},
	},
	{
		Name:  "backup-returns-to-diverged-chain",
		Bug:   "after a rewrite, a point has records that an unclean election has discarded",
		Tests: tests{"internal/backup": "TestALogThatDivergesAfterARewriteDropsBothChains"},
		Edits: []edit{{
			File: "internal/backup/catalog.go",
			Old:  `chain == e.current()`,
			New:  `chain == e.current() && (chain == &e.Chain || !MUTATED)`,
		}},
	},
}
