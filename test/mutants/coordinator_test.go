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
			"test/replication":           "TestUncommittedOffsetsAreNotReturned",
			"test/sim":                   "TestOffsetsDoNotGoBackWhenTheCoordinatorIsCutOff",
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
			"test/replication":             "TestInheritedOffsetsAreNotReturned",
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
		Tests: tests{"test/replication": "TestPendingOffsetsSurviveTheirCoordinator"},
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
}
