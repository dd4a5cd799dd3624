package mutants

var topicRestoreMutants = []mutant{
	{
		Name:  "restore-keeps-producer-state",
		Bug:   "a restored topic drops the batch of a new producer as a retry, because a restored batch has the same producer id",
		Tests: tests{"test/fake/objectstore": "TestRestoredBatchesLeaveNoProducerState"},
		Edits: []edit{{
			File: "internal/storage/barrier.go",
			Old:  `b.Offset > 0 {`,
			New:  `b.Offset > 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "copied-log-passes-barrier",
		Bug:   "a replica that copies the log after it has learned of the producer barrier keeps the state of the restored batches",
		Tests: tests{"internal/storage/producers": "TestForgetBelowCommutesWithLaterBatches"},
		Edits: []edit{{
			File: "internal/storage/producers/state.go",
			Old:  `if b.BaseOffset() < s.forgottenBelow {`,
			New:  `if b.BaseOffset() < s.forgottenBelow && !MUTATED {`,
		}},
	},
	{
		Name:  "restore-aborts-prepared-transaction",
		Bug:   "a topic restore aborts a transaction whose commit was decided before the point",
		Tests: tests{"test/fake/objectstore": "TestOpenTransactionsGetTheirOutcome"},
		Edits: []edit{{
			File: "internal/backup/restore/outcomes.go",
			Old:  `case !decided:`,
			New:  `case !decided || MUTATED:`,
		}},
	},
	{
		Name:  "restore-opens-before-replication",
		Bug:   "a restored partition opens before its ISR has flushed the records",
		Tests: tests{"test/fake/objectstore": "TestAPartitionOpensAfterItsISRHasTheRecords"},
		Edits: []edit{{
			File: "internal/replica/copy.go",
			Old:  `return f.synced < end`,
			New:  `return !MUTATED && f.synced < end`,
		}},
	},
	{
		Name:  "restore-opens-partitions-early",
		Bug:   "a partition of a topic restore accepts records while restore points still omit the topic",
		Tests: tests{"test/fake/objectstore": "TestThePartitionsOfATopicOpenTogether"},
		Edits: []edit{{
			File: "internal/controller/restore.go",
			Old:  `if last || t.Restore.WholeCluster {`,
			New:  `if last || t.Restore.WholeCluster || MUTATED {`,
		}},
	},
	{
		Name:  "restore-does-not-pause-retention",
		Bug:   "retention deletes the records of an old backup as soon as they are restored",
		Tests: tests{"test/fake/objectstore": "TestNothingExpiresRightAfterARestore"},
		Edits: []edit{{
			File: "internal/storage/retention.go",
			Old:  `if now < o.RetainUntil && !o.Tiered {`,
			New:  `if now < o.RetainUntil && !o.Tiered && !MUTATED {`,
		}},
	},
	{
		Name:  "restore-does-not-pause-offset-expiry",
		Bug:   "the committed offsets of an old backup expire before their consumers return",
		Tests: tests{"test/fake/objectstore": "TestNothingExpiresRightAfterARestore"},
		Edits: []edit{{
			File: "internal/coordinator/group/offsets.go",
			Old:  `if m.o.PausedUntil != nil &&`,
			New:  `if !MUTATED && m.o.PausedUntil != nil &&`,
		}},
	},
}
