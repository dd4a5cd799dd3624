package mutants

var mirrorRecordMutants = []mutant{
	{
		Name:  "reverse-discards-unsaved-record",
		Bug:   "a leader acknowledges a record between the last check of a save and the truncation",
		Tests: tests{"test/fake/mirror": "TestAReversalDiscardsNoRecordThatFollowsTheSave"},
		Edits: []edit{{
			File: "internal/replica/freeze.go",
			Old:  `time.Now().Before(f.until) {`,
			New:  `time.Now().Before(f.until) && !MUTATED {`,
		}},
	},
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
			Old:  `case len(state.GetUnconfirmed()) == 0 && !p.CutsTier():`,
			New:  `case len(state.GetUnconfirmed()) == 0 && !p.CutsTier() || MUTATED && len(state.GetUnconfirmed()) == 1:`,
		}},
	},
	{
		Name:  "mirror-appends-after-silent-reconnect",
		Bug:   "a mirror appends a response from a new connection without comparing the logs",
		Tests: tests{"internal/mirror/copier": "TestAReconnectWithoutAnErrorIsNotTrusted"},
		Edits: []edit{{
			File: "internal/mirror/copier/copy.go",
			Old:  `if w.client.Connects(w.broker) != connects {`,
			New:  `if w.client.Connects(w.broker) != connects && !MUTATED {`,
		}},
	},
	{
		Name:  "mirror-skips-expired-records",
		Bug:   "a mirror discards its copy and continues at the source's log start, after the source has expired records that were not copied",
		Tests: tests{"internal/mirror/copier": "TestALossStopsTheTopicAndKeepsTheCopy"},
		Edits: []edit{{
			File: "internal/mirror/copier/copy.go",
			Old:  `return (!complete || p.isPurgedRoutinely()) && sourceStart`,
			New:  `return (!complete || p.isPurgedRoutinely() || MUTATED) && sourceStart`,
		}},
	},
	{
		Name:  "mirror-deletes-needed-input",
		Bug:   "a copy deletes the input that the source has deleted, although its results are not copied",
		Tests: tests{"test/fake/mirror": "TestAFailoverKeepsDeletedInputWhoseResultsAreNotCopied"},
		Edits: []edit{{
			File: "internal/mirror/copier/start.go",
			Old:  `if p.start.enabled && hasRoom &&`,
			New:  `if p.start.enabled && !MUTATED && hasRoom &&`,
		}},
	},
	{
		Name:  "cutover-ignores-the-isr",
		Bug:   "a mirrored partition accepts writes before its ISR has the copied records",
		Tests: tests{"internal/mirror/copier": "TestACutoverWaitsForTheISR"},
		Edits: []edit{{
			File: "internal/mirror/copier/report.go",
			Old:  `if !p.copy.Replicated() {`,
			New:  `if !p.copy.Replicated() && !MUTATED {`,
		}},
	},
}
