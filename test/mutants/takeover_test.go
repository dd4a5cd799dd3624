package mutants

var takeoverMutants = []mutant{
	{
		Name: "coordinator-without-proof",
		Bug:  "a replaced coordinator responds from its stale state",
		Tests: tests{
			"test/fake/replication": "TestAnIsolatedCoordinatorAcknowledgesNoRepeatedCommit",
			"test/fake/sim":         "TestOffsetsDoNotGoBackWhenTheCoordinatorIsCutOff",
		},
		Edits: []edit{{
			File: "internal/coordinator/leadership.go",
			Old:  `l == Exclusive ||`,
			New:  `l == Exclusive || MUTATED ||`,
		}},
	},
	{
		Name:  "coordinator-trusts-its-lease",
		Bug:   "a coordinator that has missed a planned election returns stale offsets",
		Tests: tests{"test/fake/replication": "TestACoordinatorThatMissesAnElectionReturnsNoState"},
		Edits: []edit{{
			File: "internal/coordinator/leadership.go",
			Old:  `&& res.Lease {`,
			New:  `&& (res.Lease || MUTATED) {`,
		}},
	},
	{
		Name:  "coordinator-reuses-a-proof",
		Bug:   "a proof of leadership covers requests that arrived after it started",
		Tests: tests{"internal/coordinator": "TestRepliesWithoutRecordsNeedALaterProof"},
		Edits: []edit{{
			File: "internal/coordinator/shard.go",
			Old:  `s.proofs.finish(err)`,
			New:  `if MUTATED { s.proofs.fail(err) }; s.proofs.finish(err)`,
		}},
	},
	{
		Name:  "sync-joins-an-older-read",
		Bug:   "a quorum read serves callers that arrived after it started",
		Tests: tests{"internal/cluster": "TestSyncSeesEveryCommittedChange"},
		Edits: []edit{{
			File: "internal/cluster/sync.go",
			Old:  `if r.finished > before {`,
			New:  `if r.finished > before || MUTATED && r.finished == before && before > 0 {`,
		}},
	},
	{
		Name:  "sync-without-majority",
		Bug:   "a quorum read succeeds with a minority of the voters",
		Tests: tests{"internal/cluster": "TestSyncNeedsAMajorityButNoController"},
		Edits: []edit{{
			File: "internal/cluster/sync.go",
			Old:  `2*len(majority) > len(voters) {`,
			New:  `2*len(majority) > len(voters) || MUTATED {`,
		}},
	},
	{
		Name:  "isolated-leader-keeps-clients",
		Bug:   "clients wait at an isolated leader until their requests time out",
		Tests: tests{"test/fake/replication": "TestClientsLeaveAnIsolatedLeader"},
		Edits: []edit{{
			File: "internal/replica/deposed.go",
			Old:  `if m.opts.Isolated == nil ||`,
			New:  `if m.opts.Isolated == nil || MUTATED ||`,
		}},
	},
	{
		Name:  "lost-marker-ignored",
		Bug:   "a commit covers an earlier transaction that has lost its marker",
		Tests: tests{"test/fake/replication": "TestALostMarkerCommitsNothing"},
		Edits: []edit{{
			File: "internal/storage/producers/lost_markers.go",
			Old:  `p.txnStart < 0 {`,
			New:  `p.txnStart < 0 || MUTATED {`,
		}},
	},
	{
		Name:  "lost-marker-forgotten",
		Bug:   "the next leader after an unclean election lets a commit cover aborted records",
		Tests: tests{"test/fake/replication": "TestALostMarkerCommitsNothing"},
		Edits: []edit{{
			File: "internal/replica/isr.go",
			Old:  `c.Recovering = p.lead.inherited`,
			New:  `c.Recovering = p.lead.inherited && !MUTATED`,
		}},
	},
	{
		Name:  "override-any-coordinator-epoch",
		Bug:   "a marker that overrides one coordinator epoch also overrides a successor's",
		Tests: tests{"internal/storage/producers": "TestTransactionRules"},
		Edits: []edit{{
			File: "internal/storage/producers/check.go",
			Old:  `rules.Overrides != p.coordinatorEpoch`,
			New:  `rules.Overrides != p.coordinatorEpoch && !MUTATED`,
		}},
	},
	{
		Name:  "override-without-proof",
		Bug:   "a replaced coordinator overrides the epoch of its successor",
		Tests: tests{"internal/coordinator/binding": "TestOnlyTheCurrentCoordinatorOverridesAFence"},
		Edits: []edit{{
			File: "internal/coordinator/binding/markers.go",
			Old:  `m.CoordinatorEpoch) != nil {`,
			New:  `m.CoordinatorEpoch) != nil && !MUTATED {`,
		}},
	},
	{
		Name:  "sequence-skips-without-gap",
		Bug:   "a producer skips sequences although compaction has removed none of its batches",
		Tests: tests{"internal/storage": "TestProducerContinuesAfterItsBatchesWereCompacted"},
		Edits: []edit{{
			File: "internal/storage/sequences.go",
			Old:  `return next >= to`,
			New:  `return next >= to && !MUTATED`,
		}},
	},
	{
		Name:  "txn-timeout-from-last-update",
		Bug:   "a new coordinator counts a transaction's timeout from its last update",
		Tests: tests{"internal/coordinator/txn": "TestTimeoutSurvivesTakeover"},
		Edits: []edit{{
			File: "internal/coordinator/txn/expiry.go",
			Old:  `millis = e.md.StartMillis`,
			New:  `if !MUTATED { millis = e.md.StartMillis }`,
		}},
	},
}
