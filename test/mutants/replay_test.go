package mutants

var replayMutants = []mutant{
	{
		Name:  "replay-aborted-records",
		Bug:   "a replay commits the records of aborted transactions",
		Tests: tests{"test/fake/sim": "TestOnlyCommittedRecordsAreReplayed"},
		Edits: []edit{{
			File: "internal/client/replay/replay.go",
			Old:  `r.Outcome != messages.Committed:`,
			New:  `r.Outcome != messages.Committed && !MUTATED:`,
		}},
	},
	{
		Name:  "replay-skips-failed-records",
		Bug:   "a resumed replay skips the records that were not written",
		Tests: tests{"test/fake/sim": "TestNoRecordOvertakesARejectedOne"},
		Edits: []edit{{
			File: "internal/client/replay/replay.go",
			Old:  `p.failure != nil {`,
			New:  `p.failure != nil && !MUTATED {`,
		}},
	},
}
