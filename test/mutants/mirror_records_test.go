package mutants

var mirrorRecordMutants = []mutant{
	{
		Name:  "mirror-trusts-a-reconnect",
		Bug:   "a mirror continues after a reconnect without comparing the logs, although the source has lost records and grown back",
		Tests: tests{"test/fake/mirror": "TestALossAtTheSourceStopsTheTopic"},
		Edits: []edit{{
			File: "internal/mirror/history.go",
			Old:  `theirs.BaseOffset() < t.End {`,
			New:  `theirs.BaseOffset() < t.End && !MUTATED {`,
		}},
	},
	{
		Name:  "failback-ignores-a-replica",
		Bug:   "a failback starts copying before every replica has truncated its log",
		Tests: tests{"test/fake/mirror": "TestFailbackTruncatesEveryReplicaFirst"},
		Edits: []edit{{
			File: "internal/controller/mirror_reports.go",
			Old:  `case len(state.GetUnconfirmed()) == 0:`,
			New:  `case len(state.GetUnconfirmed()) == 0 || MUTATED && len(state.GetUnconfirmed()) == 1:`,
		}},
	},
}
