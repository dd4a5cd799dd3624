package mutants

var shareStateMutants = []mutant{
	{
		Name:  "share-state-old-leader",
		Bug:   "a deposed leader overwrites the share state",
		Tests: tests{"internal/coordinator/sharestate": "TestLeadersAreFenced"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/machine.go",
			Old:  `case f.LeaderEpoch != s.LeaderEpoch:`,
			New:  `case f.LeaderEpoch != s.LeaderEpoch && !MUTATED:`,
		}},
	},
	{
		Name:  "share-state-late-write",
		Bug:   "a write that timed out replaces a later one",
		Tests: tests{"internal/coordinator/sharestate": "TestALateWriteIsDropped"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/machine.go",
			Old:  `case f.Sequence < s.Sequence:`,
			New:  `case f.Sequence < s.Sequence && !MUTATED:`,
		}},
	},
	{
		Name:  "share-state-undo-reset",
		Bug:   "a leader's cached state undoes a reset",
		Tests: tests{"internal/coordinator/sharestate": "TestStateEpochs"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/machine.go",
			Old:  `case f.StateEpoch != s.StateEpoch:`,
			New:  `case f.StateEpoch != s.StateEpoch && !MUTATED:`,
		}},
	},
	{
		Name:  "dead-letter-no-resume",
		Bug:   "a new leader writes pending dead letters only when a consumer fetches",
		Tests: tests{"test/fake/sim": "TestDeadLettersSurviveFailovers"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/machine.go",
			Old:  `m.o.Resume(key)`,
			New:  `if !MUTATED { m.o.Resume(key) }`,
		}},
	},
	{
		Name:  "dead-letter-unreplicated",
		Bug:   "a record is archived before its dead letter is replicated",
		Tests: tests{"test/fake/sim": "TestDeadLettersWaitForTheReplicas"},
		Edits: []edit{{
			File: "internal/replica/write.go",
			Old:  `(w.end, true, waiter)`,
			New:  `(w.end, !MUTATED, waiter)`,
		}},
	},
	{
		Name:  "dead-letter-no-opt-in",
		Bug:   "dead letters go to a topic that has not opted in",
		Tests: tests{"test/fake/sim": "TestForbiddenDeadLetterTopics"},
		Edits: []edit{{
			File: "internal/share/deadletter/writer.go",
			Old:  `.DeadLetterQueue {`,
			New:  `.DeadLetterQueue && !MUTATED {`,
		}},
	},
}
