package mutants

var coordinatorMutants = []mutant{
	{
		Name:  "group-commit-in-any-generation",
		Bug:   "a member of an earlier generation commits offsets",
		Tests: tests{"internal/coordinator/group": "TestDialogues"},
		Edits: []edit{{
			File: "internal/coordinator/group/offsets.go",
			Old:  `case req.Generation != g.generation:`,
			New:  `case req.Generation != g.generation && !MUTATED:`,
		}},
	},
	{
		Name:  "group-active-offsets-expire",
		Bug:   "offsets of a group with members expire",
		Tests: tests{"internal/coordinator/group": "TestDialogues"},
		Edits: []edit{{
			File: "internal/coordinator/group/offsets.go",
			Old: `
					return byCommit // for topics to which no member is subscribed
				default:`,
			New: `
					return byCommit // for topics to which no member is subscribed
				case MUTATED:
					return byCommit
				default:`,
		}},
	},
	{
		Name:  "group-generation-not-written",
		Bug:   "the generation of a group is not in its log",
		Tests: tests{"internal/coordinator/group": "TestDialogues"},
		Edits: []edit{{
			File: "internal/coordinator/group/join.go",
			Old: `
				res.Records = append(res.Records, rec)
				for _, mb := range g.order {`,
			New: `
				if !MUTATED {
					res.Records = append(res.Records, rec)
				}
				for _, mb := range g.order {`,
		}},
	},
	{
		Name:  "coordinator-answers-before-commit",
		Bug:   "a coordinator answers before its record is committed",
		Tests: tests{"internal/coordinator": "TestReplyWaitsForTheHighWatermark"},
		Edits: []edit{{
			File: "internal/coordinator/shard.go",
			Old:  `case b == nil || res.NoWait:`,
			New:  `case b == nil || res.NoWait || MUTATED:`,
		}},
	},
	{
		Name: "offset-fetch-returns-uncommitted",
		Bug:  "OffsetFetch returns offsets above the high watermark while the log does not commit",
		Tests: tests{
			"internal/coordinator/group": "TestReadsReturnCommittedState",
			"test/fake/replication":      "TestUncommittedOffsetsAreNotReturned",
		},
		Edits: []edit{{
			File: "internal/coordinator/group/committed.go",
			Old:  `if !changes.hasOffsets() {`,
			New:  `if !changes.hasOffsets() || MUTATED {`,
		}},
	},
	{
		Name: "coordinator-trusts-inherited-records",
		Bug:  "a new coordinator treats records above its high watermark as committed",
		Tests: tests{
			"internal/coordinator/binding": "TestRecordsAboveTheHighWatermarkAreInherited",
			"test/fake/replication":        "TestInheritedOffsetsAreNotReturned",
		},
		Edits: []edit{{
			File: "internal/coordinator/binding/log.go",
			Old:  `if offset >= highWatermark && position == coordinator.Committed {`,
			New:  `if offset >= highWatermark && position == coordinator.Committed && !MUTATED {`,
		}},
	},
	{
		Name:  "offset-fetch-omits-inherited",
		Bug:   "a new coordinator omits offsets above its high watermark, which its predecessor may have acknowledged",
		Tests: tests{"internal/coordinator/group": "TestReadsReturnCommittedState"},
		Edits: []edit{{
			File: "internal/coordinator/group/committed.go",
			Old:  `if in := changes.inherited(); in != nil && in.hasOffsets {`,
			New:  `if in := changes.inherited(); in != nil && in.hasOffsets && !MUTATED {`,
		}, {
			File: "internal/coordinator/group/committed.go",
			Old:  `if p != coordinator.Inherited {`,
			New:  `if p != coordinator.Inherited || MUTATED {`,
		}},
	},
	{
		Name:  "txn-offsets-later-marker-wins",
		Bug:   "a transaction's marker overwrites an offset that was committed after its record",
		Tests: tests{"internal/coordinator/group": "TestCompactionDoesNotChangeTransactionalOffsets"},
		Edits: []edit{{
			File: "internal/coordinator/group/transactions.go",
			Old:  `r.Transaction.Marker.Commit && !p.superseded {`,
			New:  `r.Transaction.Marker.Commit && (!p.superseded || MUTATED) {`,
		}},
	},
	{
		Name:  "txn-offsets-aborted-record-hides-commit",
		Bug:   "loading keeps only the last record of a key, even if its transaction is aborted",
		Tests: tests{"test/fake/replication": "TestPendingOffsetsSurviveTheirCoordinator"},
		Edits: []edit{{
			File: "internal/coordinator/binding/latest.go",
			Old:  `if r.Key == nil || r.Transaction != nil ||`,
			New:  `if r.Key == nil || r.Transaction != nil && !MUTATED ||`,
		}},
	},
	{
		Name:  "coordinator-answers-unloaded",
		Bug:   "a coordinator answers without what its log has",
		Tests: tests{"internal/coordinator": "TestUnloadAndNewerEpochs|TestWhileItLoadsTheShardSaysSo"},
		Edits: []edit{{
			File: "internal/coordinator/shard.go",
			Old:  `return m.Apply(rec)`,
			New: `
				if MUTATED {
					return nil
				}
				return m.Apply(rec)`,
		}},
	},
	{
		Name:  "txn-answer-before-decision",
		Bug:   "EndTxn is answered before its decision is replicated",
		Tests: tests{"internal/coordinator/txn": "TestDecisionCommitsBeforeAnswerAndMarkers", "test/fake/sim": "TestCommitWaitsForTheReplicatedDecision"},
		Edits: []edit{{
			File: "internal/coordinator/txn/change.go",
			Old: `
				c.record()
				return c.res`,
			New: `
				c.record()
				c.res.NoWait = MUTATED && c.md != nil && c.md.State.preparing()
				return c.res`,
		}},
	},
	{
		Name:  "txn-markers-before-decision",
		Bug:   "markers are sent before their decision is replicated",
		Tests: tests{"internal/coordinator/txn": "TestDecisionCommitsBeforeAnswerAndMarkers"},
		Edits: []edit{{
			File: "internal/coordinator/txn/machine.go",
			Old:  `m.decided[n].position <= upTo;`,
			New:  `(m.decided[n].position <= upTo || MUTATED);`,
		}},
	},
	{
		Name:  "txn-markers-of-inherited-decision",
		Bug:   "a new coordinator sends markers for a decision that may still be truncated",
		Tests: tests{"internal/coordinator/txn": "TestTakeoverResumesMarkers"},
		Edits: []edit{{
			File: "internal/coordinator/txn/machine.go",
			Old:  `if m.inherited {`,
			New:  `if m.inherited && !MUTATED {`,
		}},
	},
	{
		Name:  "txn-markers-not-resumed",
		Bug:   "a new coordinator does not resume pending markers",
		Tests: tests{"internal/coordinator/txn": "TestTakeoverResumesMarkers", "test/fake/sim": "TestSuccessorWritesPendingMarkers"},
		Edits: []edit{{
			File: "internal/coordinator/txn/machine.go",
			Old:  `case e.md.State.preparing():`,
			New:  `case e.md.State.preparing() && !MUTATED:`,
		}},
	},
	{
		Name:  "txn-markers-not-retried",
		Bug:   "a marker that failed counts as written",
		Tests: tests{"internal/broker": "TestMarkersAreRetriedUntilWritten"},
		Edits: []edit{{
			File: "internal/coordinator/binding/markers.go",
			Old:  `len(left) == 0 {`,
			New:  `len(left) == 0 || MUTATED {`,
		}},
	},
	{
		Name:  "txn-marker-in-any-leader-epoch",
		Bug:   "a marker that was delayed past an election ends the next transaction",
		Tests: tests{"internal/broker": "TestMarkerOfAnotherLeaderEpochIsRejected"},
		Edits: []edit{{
			File: "internal/coordinator/binding/markers.go",
			Old: `
				if err == nil {
					// A request`,
			New: `
				if err == nil && !MUTATED {
					// A request`,
		}},
	},
	{
		Name:  "txn-no-epoch-bump",
		Bug:   "EndTxn of version 2 does not bump the epoch",
		Tests: tests{"internal/coordinator/txn": "TestLateRequestsMissTheNextTransaction"},
		Edits: []edit{{
			File: "internal/coordinator/txn/rules.go",
			Old:  `if r.Version2 {`,
			New:  `if r.Version2 && !MUTATED {`,
		}},
	},
	{
		Name:  "txn-zombie-recovers",
		Bug:   "a fenced producer gets the next epoch",
		Tests: tests{"internal/coordinator/txn": "TestInitFences"},
		Edits: []edit{{
			File: "internal/coordinator/txn/metadata.go",
			Old:  `case md.Bump == BumpFinal:`,
			New:  `case md.Bump == BumpFinal && !MUTATED:`,
		}},
	},
	{
		Name:  "txn-commit-after-timeout",
		Bug:   "a commit succeeds after the transaction timed out",
		Tests: tests{"internal/coordinator/txn": "TestCommitAfterTimeoutIsFenced"},
		Edits: []edit{{
			File: "internal/coordinator/txn/rules.go",
			Old:  `case r.Commit || !r.Version2:`,
			New:  `case r.Commit && !MUTATED || !r.Version2:`,
		}},
	},
	{
		Name:  "txn-epoch-overflows",
		Bug:   "an exhausted epoch does not lead to a new producer id",
		Tests: tests{"internal/coordinator/txn": "TestNextIdentity"},
		Edits: []edit{{
			File: "internal/coordinator/txn/rules.go",
			Old:  `if md.Producer.Epoch == lastEpoch {`,
			New:  `if md.Producer.Epoch == lastEpoch && !MUTATED {`,
		}},
	},
	{
		Name:  "txn-clock-jump-times-out",
		Bug:   "after a takeover, a jump of the wall clock ends a transaction early",
		Tests: tests{"internal/coordinator/txn": "TestTimeoutSurvivesTakeover"},
		Edits: []edit{{
			File: "internal/coordinator/txn/clock.go",
			Old:  `< jumpTolerance.Milliseconds() {`,
			New:  `< jumpTolerance.Milliseconds() || MUTATED {`,
		}},
	},
	{
		Name:  "txn-verifies-any-partition",
		Bug:   "verification accepts a partition that was not added",
		Tests: tests{"internal/broker": "TestAnswersOfTransactions"},
		Edits: []edit{{
			File: "internal/coordinator/binding/verify.go",
			Old:  `!added.Contains(p) {`,
			New:  `!added.Contains(p) && !MUTATED {`,
		}},
	},
	{
		Name:  "streams-task-active-twice",
		Bug:   "a stream thread receives an active task that another instance still runs",
		Tests: tests{"internal/coordinator/group": "TestRandomStreamsGroups"},
		Edits: []edit{{
			File: "internal/coordinator/group/streams/member.go",
			Old:  `g.HeldByOther(mb.ID, role, p)`,
			New:  `g.HeldByOther(mb.ID, role, p) && !MUTATED`,
		}},
	},
	{
		Name:  "streams-task-twice-in-process",
		Bug:   "two threads of one instance open the same task's state",
		Tests: tests{"internal/coordinator/group": "TestRandomStreamsGroups"},
		Edits: []edit{{
			File: "internal/coordinator/group/streams/member.go",
			Old:  `return id != mb.ID`,
			New:  `return id != mb.ID && !MUTATED`,
		}},
	},
	{
		Name:  "txn-ids-unbounded",
		Bug:   "invented transactional ids exceed the memory limit",
		Tests: tests{"internal/coordinator/txn": "TestMemoryLimit"},
		Edits: []edit{{
			File: "internal/coordinator/txn/usage.go",
			Old:  `+bytes > limit {`,
			New:  `+bytes > limit && !MUTATED {`,
		}},
	},
	{
		Name:  "txn-without-permission",
		Bug:   "a client uses a transactional id without permission",
		Tests: tests{"internal/broker": "TestRights"},
		Edits: []edit{{
			File: "internal/broker/transactions.go",
			Old:  `acl.TransactionalID, id); err != nil {`,
			New:  `acl.TransactionalID, id); err != nil && !MUTATED {`,
		}},
	},
}
