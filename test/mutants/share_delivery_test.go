package mutants

var shareDeliveryMutants = []mutant{
	{
		Name:  "share-failed-write-applies",
		Bug:   "an acknowledgement takes effect although its write failed",
		Tests: tests{"internal/coordinator/sharestate/delivery": "TestModel"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/delivery/write.go",
			Old:  `case committed:`,
			New:  `case committed || MUTATED:`,
		}},
	},
	{
		Name:  "share-failover-skips-backoff",
		Bug:   "a new leader delivers records that are in backoff",
		Tests: tests{"internal/coordinator/sharestate/delivery": "TestNoRecordIsEarlyOrLost"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/delivery/partition.go",
			Old:  `b.Last < s.DueBelow {`,
			New:  `b.Last < s.DueBelow || MUTATED {`,
		}},
	},
	{
		Name:  "share-update-follows-failed-write",
		Bug:   "an update builds on a write that has failed",
		Tests: tests{"internal/coordinator/sharestate/delivery": "TestNoRecordIsEarlyOrLost"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/delivery/write.go",
			Old:  `if !committed {`,
			New:  `if !committed && !MUTATED {`,
		}},
	},
	{
		Name:  "share-foreign-acknowledgement",
		Bug:   "a member acknowledges another member's records",
		Tests: tests{"internal/coordinator/sharestate/delivery": "TestModel"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/delivery/acknowledge.go",
			Old:  `s.owner != owner ||`,
			New:  `s.owner != owner && !MUTATED ||`,
		}},
	},
	{
		Name:  "share-poison-takes-neighbors",
		Bug:   "a record's last delivery includes its neighbors",
		Tests: tests{"internal/coordinator/sharestate/delivery": "TestPoisonRecordIsArchivedAlone"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/delivery/acquire.go",
			Old:  `run.Deliveries >= a.p.Rules.DeliveryLimit-1 {`,
			New:  `run.Deliveries >= a.p.Rules.DeliveryLimit-1 && !MUTATED {`,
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
			Old:  `return snapshot, p.write`,
			New:  `if MUTATED { return snapshot, nil }; return snapshot, p.write`,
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
	{
		Name:  "share-state-outlives-lost-tail",
		Bug:   "a share group skips new records at the offsets of lost ones",
		Tests: tests{"test/fake/sim": "TestQueueAfterALostTail"},
		Edits: []edit{{
			File: "internal/share/fetch/reconcile.go",
			Old:  `end < s.End():`,
			New:  `end < s.End() && !MUTATED:`,
		}},
	},
	{
		Name:  "share-write-keeps-epoch-bound",
		Bug:   "records that were accepted after a follower moved count as lost",
		Tests: tests{"test/fake/sim": "TestShareLocksSurviveAFollowerMove"},
		Edits: []edit{{
			File: "internal/share/fetch/store.go",
			Old:  `return p.m.o.Store.Write(`,
			New:  `if MUTATED { w.EpochBound = p.fenceEpoch + 1 }; return p.m.o.Store.Write(`,
		}},
	},
	{
		Name:  "share-restores-deleted-state",
		Bug:   "a fetch creates state that its group does not have",
		Tests: tests{"test/fake/sim": "TestQueueWithoutItsState"},
		Edits: []edit{{
			File: "internal/coordinator/binding/share_restore.go",
			Old:  `err == nil && !slices`,
			New:  `err == nil && !MUTATED && !slices`,
		}},
	},
	{
		Name:  "share-drops-deleted-rejection",
		Bug:   "the rejection of a deleted record is confirmed without a dead letter",
		Tests: tests{"internal/broker": "TestDeletedRecordsGetDeadLetters"},
		Edits: []edit{{
			File: "internal/coordinator/sharestate/delivery/acknowledge.go",
			Old:  `if p.Rules.DeadLetters {`,
			New:  `if p.Rules.DeadLetters && !MUTATED {`,
		}},
	},
	{
		Name:  "share-partitions-unbounded",
		Bug:   "loaded share partitions exceed the memory limit",
		Tests: tests{"internal/broker": "TestSharePartitionsStayWithinTheMemoryLimit"},
		Edits: []edit{{
			File: "internal/share/fetch/memory.go",
			Old:  `Admit(need) {`,
			New:  `Admit(need) || MUTATED {`,
		}},
	},
	{
		Name:  "share-delivers-without-lease",
		Bug:   "a leader that may have been replaced delivers records to a share group",
		Tests: tests{"internal/share/fetch": "TestALeaderWithoutALeaseDeliversNothing"},
		Edits: []edit{{
			File: "internal/share/fetch/acquire.go",
			Old:  `!p.source.Superseded()`,
			New:  `(!p.source.Superseded() || MUTATED)`,
		}},
	},
	{
		Name:  "share-locks-outlive-another-leader",
		Bug:   "a broker keeps its locks although another broker may have led the partition in between",
		Tests: tests{"internal/share/fetch": "TestWhichLeaderChangesReleaseLocks"},
		Edits: []edit{{
			File: "internal/share/fetch/partition.go",
			Old:  `case !led:`,
			New:  `case !led && !MUTATED:`,
		}},
	},
	{
		Name:  "share-delivers-aborted-records",
		Bug:   "a share group with read_committed receives the records of aborted transactions",
		Tests: tests{"internal/share/fetch": "TestIsolationLevels"},
		Edits: []edit{{
			File: "internal/share/fetch/layout.go",
			Old:  `gap := aborts.aborted(b) ||`,
			New:  `gap := aborts.aborted(b) && !MUTATED ||`,
		}},
	},
}
