package mutants

var shareDeliveryMutants = []mutant{
	{
		Name:  "share-failed-write-applies",
		Bug:   "an acknowledgement takes effect although its write failed",
		Tests: tests{"internal/delivery": "TestModel"},
		Edits: []edit{{
			File: "internal/delivery/partition.go",
			Old:  `case committed:`,
			New:  `case committed || MUTATED:`,
		}},
	},
	{
		Name:  "share-foreign-acknowledgement",
		Bug:   "a member acknowledges another member's records",
		Tests: tests{"internal/delivery": "TestModel"},
		Edits: []edit{{
			File: "internal/delivery/acknowledge.go",
			Old:  `s.owner != owner ||`,
			New:  `s.owner != owner && !MUTATED ||`,
		}},
	},
	{
		Name:  "share-poison-takes-neighbors",
		Bug:   "a record's last delivery includes its neighbors",
		Tests: tests{"internal/delivery": "TestPoisonRecordIsArchivedAlone"},
		Edits: []edit{{
			File: "internal/delivery/acquire.go",
			Old:  `run.Deliveries >= limit-1 {`,
			New:  `run.Deliveries >= limit-1 && !MUTATED {`,
		}},
	},
	{
		Name:  "share-responds-before-commit",
		Bug:   "an acknowledgement is confirmed before its state is committed",
		Tests: tests{"internal/broker": "TestShareAcknowledgementWaitsForItsCommit"},
		Edits: []edit{{
			File: "internal/share/fetch/serve.go",
			Old:  `if c != nil {`,
			New:  `if c != nil && !MUTATED {`,
		}},
	},
	{
		Name:  "share-start-not-committed",
		Bug:   "records are delivered before the start offset is committed",
		Tests: tests{"internal/broker": "TestShareStartOffsetIsCommittedBeforeDelivery"},
		Edits: []edit{{
			File: "internal/share/fetch/store.go",
			Old:  `return snapshot, p.m.o`,
			New:  `if MUTATED { return snapshot, nil }; return snapshot, p.m.o`,
		}},
	},
	{
		Name:  "share-reset-unnoticed",
		Bug:   "a leader keeps its state after an offset reset",
		Tests: tests{"internal/broker": "TestShareResetInvalidatesTheLeadersState"},
		Edits: []edit{{
			File: "internal/share/fetch/store.go",
			Old:  `epoch != p.stateEpoch:`,
			New:  `epoch != p.stateEpoch && !MUTATED:`,
		}},
	},
	{
		Name:  "share-release-wakes-no-fetch",
		Bug:   "only new records wake a waiting share fetch",
		Tests: tests{"internal/broker": "TestWaitingShareFetchWakes"},
		Edits: []edit{{
			File: "internal/share/fetch/partition.go",
			Old:  `ok && first <`,
			New:  `ok && !MUTATED && first <`,
		}},
	},
}
