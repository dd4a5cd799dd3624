package mutants

// transactionLogMutants are bugs in how partitions store and serve transactions.
var transactionLogMutants = []mutant{
	{
		Name:  "read-committed-passes-lso",
		Bug:   "a read_committed fetch reads up to the high watermark",
		Tests: tests{"internal/replica": "TestLastStableWaitsUntilTheMarkerIsReplicated", "internal/broker": "TestIsolationLevels"},
		Edits: []edit{{
			File: "internal/replica/read.go",
			Old:  `below = r.LastStable`,
			New: `if !MUTATED {
				below = r.LastStable
			}`,
		}},
	},
	{
		Name:  "lso-ignores-pending-marker",
		Bug:   "the last stable offset passes a transaction whose marker is not replicated",
		Tests: tests{"internal/replica": "TestLastStableWaitsUntilTheMarkerIsReplicated", "internal/storage": "TestTheCleanerStopsAtTheLastStableOffset"},
		Edits: []edit{{
			File: "internal/storage/producers/transactions.go",
			Old:  `if i == 0 {`,
			New:  `if i == 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "lso-lost-at-restart",
		Bug:   "a producer snapshot omits transactions whose markers are not replicated",
		Tests: tests{"internal/storage/producers": "TestLastStableMatchesAModel"},
		Edits: []edit{{
			File: "internal/storage/producers/snapshot.go",
			Old:  `holds := s.txns.copyHolds()`,
			New: `holds := s.txns.copyHolds()
			if MUTATED {
				holds = nil
			}`,
		}},
	},
	{
		Name:  "lso-wakes-nobody",
		Bug:   "a waiting fetch ignores the records that a marker releases",
		Tests: tests{"internal/broker": "TestAMarkerWakesACommittedFetch"},
		Edits: []edit{{
			File: "internal/broker/fetch_wait.go",
			Old:  `(w.woken || heldBack)`,
			New:  `(w.woken || heldBack && !MUTATED)`,
		}},
	},
	{
		Name:  "txnindex-lost-at-roll",
		Bug:   "a fetch lists only the aborted transactions that end in its own segment",
		Tests: tests{"internal/storage": "TestAbortedListCoversOnlyTheSlice"},
		Edits: []edit{{
			File: "internal/storage/aborted.go",
			Old:  `segments[i].base < end && !done;`,
			New:  `segments[i].base < end && !done && (!MUTATED || segments[i].base <= from);`,
		}},
	},
	{
		Name:  "txnindex-lost-at-restart",
		Bug:   "recovery does not restore aborted transactions that no checkpoint describes",
		Tests: tests{"internal/storage": "TestTransactionsSurviveCrashes"},
		Edits: []edit{{
			File: "internal/storage/recover_aborted.go",
			Old:  `lo >= hi ||`,
			New:  `lo >= hi || MUTATED ||`,
		}},
	},
	{
		Name:  "txnindex-lost-at-compaction",
		Bug:   "compaction drops the aborted transactions of the segments that it rewrites",
		Tests: tests{"internal/storage": "TestTransactionsSurviveCrashes"},
		Edits: []edit{{
			File: "internal/storage/cleaning.go",
			Old:  `if n.IsControl() && n.Count() > 0 {`,
			New:  `if n.IsControl() && n.Count() > 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "txnindex-outlives-marker",
		Bug:   "an aborted transaction is listed after compaction has emptied its marker",
		Tests: tests{"internal/storage": "TestTransactionsSurviveCrashes"},
		Edits: []edit{{
			File: "internal/storage/cleaning.go",
			Old: `return keepAborted(s, old, n.BaseOffset())
	}`,
			New: `return keepAborted(s, old, n.BaseOffset())
	}
	if n.IsControl() && MUTATED {
		return keepAborted(s, old, n.BaseOffset())
	}`,
		}},
	},
	{
		Name:  "txnindex-survives-truncation",
		Bug:   "an aborted transaction is listed after its marker was truncated",
		Tests: tests{"internal/replica": "TestATruncatedMarkerReopensItsTransaction"},
		Edits: []edit{{
			File: "internal/storage/aborted.go",
			Old:  `x := l.active().aborted.Load(); x != nil {`,
			New:  `x := l.active().aborted.Load(); x != nil && !MUTATED {`,
		}},
	},
	{
		Name:  "marker-not-flushed",
		Bug:   "with write.caching a marker counts before it is flushed",
		Tests: tests{"internal/replica": "TestAMarkerIsFlushedDespiteWriteCaching"},
		Edits: []edit{{
			File: "internal/replica/partition.go",
			Old:  `end > v.log.PurgeOffset() {`,
			New:  `end > v.log.PurgeOffset() && !MUTATED {`,
		}},
	},
	{
		Name:  "marker-keeps-guard",
		Bug:   "a batch opens a transaction that ended during its verification",
		Tests: tests{"internal/broker": "TestAMarkerDuringVerificationRejectsTheBatch"},
		Edits: []edit{{
			File: "internal/storage/producers/check.go",
			Old:  `p.epochMarker > g.after:`,
			New:  `p.epochMarker > g.after && !MUTATED:`,
		}},
	},
	{
		Name:  "marker-ends-next-transaction",
		Bug:   "a late marker of version 2 ends the producer's next transaction",
		Tests: tests{"internal/storage/producers": "TestTransactionRules"},
		Edits: []edit{{
			File: "internal/storage/producers/check.go",
			Old:  `case unbumped && p.txnStart >= 0 &&`,
			New:  `case unbumped && !MUTATED && p.txnStart >= 0 &&`,
		}},
	},
}
