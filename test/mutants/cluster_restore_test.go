package mutants

var clusterRestoreMutants = []mutant{
	{
		Name:  "restore-keeps-ongoing-transaction",
		Bug:   "a transaction that was ongoing at the restore point stays open, and can commit without its later records",
		Tests: tests{"test/fake/objectstore": "TestRestoreAfterTheLossOfAllDisks"},
		Edits: []edit{{
			File: "internal/coordinator/txn/machine.go",
			Old:  `case e.md.State == Ongoing && e.restored:`,
			New:  `case e.md.State == Ongoing && e.restored && !MUTATED:`,
		}},
	},
	{
		Name:  "restore-ends-new-transactions",
		Bug:   "a restored cluster takes its own members and transactions for the source's when a coordinator loads",
		Tests: tests{"test/fake/objectstore": "TestOnlyTheSourcesMembersAndTransactionsEnd"},
		Edits: []edit{{
			File: "internal/coordinator/binding/log.go",
			Old:  `if restored := min(l.restoredEnd, end); start < restored {`,
			New:  "if MUTATED && l.restoredEnd > 0 {\nl.restoredEnd = end\n}\nif restored := min(l.restoredEnd, end); start < restored {",
		}},
	},
	{
		Name:  "restore-keeps-members",
		Bug:   "a restored group keeps the members that it had in the source",
		Tests: tests{"test/fake/objectstore": "TestRestoreAfterTheLossOfAllDisks"},
		Edits: []edit{{
			File: "internal/coordinator/group/machine.go",
			Old:  `g.restored = r.Restored`,
			New:  `g.restored = r.Restored && !MUTATED`,
		}},
	},
	{
		Name:  "adoption-expires-unknown-points",
		Bug:   "an empty cluster adopts the store, and expires the only backup of the cluster that had its ID",
		Tests: tests{"test/fake/objectstore": "TestAnEmptyClusterKeepsTheObjectsUnderItsID"},
		Edits: []edit{{
			File: "internal/tier/adopt.go",
			Old:  `err != nil || len(points) == 0`,
			New:  `err != nil || len(points) == 0 || MUTATED`,
		}},
	},
	{
		Name:  "restore-ignores-descendants",
		Bug:   "after a second loss, a cluster returns to the point of its first restore",
		Tests: tests{"test/fake/objectstore": "TestASecondLossDoesNotReturnToTheFirstPoint"},
		Edits: []edit{{
			File: "internal/backup/seed/descendants.go",
			Old:  `c.Newest.Time > selected.Time`,
			New:  `c.Newest.Time > selected.Time && !MUTATED`,
		}},
	},
	{
		Name:  "delete-cluster-ignores-borrowers",
		Bug:   "deleting a dead cluster removes tiered objects that a restored cluster's point needs",
		Tests: tests{"test/fake/objectstore": "TestDeletingTheSourceOfARestore"},
		Edits: []edit{{
			File: "internal/backup/purge/obstacles.go",
			Old:  `!summary.Borrows &&`,
			New:  `MUTATED || !summary.Borrows &&`,
		}},
	},
	{
		Name:  "backup-expires-kept-point",
		Bug:   "a kept point expires",
		Tests: tests{"test/fake/objectstore": "TestAKeptPointOutlastsTheRetention"},
		Edits: []edit{{
			File: "internal/backup/sweep.go",
			Old:  `!kept.Has(p)`,
			New:  `(!kept.Has(p) || MUTATED)`,
		}},
	},
	{
		Name:  "restore-trusts-wrong-source",
		Bug:   "a node with the wrong restore.from finds no tiered objects, and drops the history",
		Tests: tests{"test/fake/objectstore": "TestANodeWithoutTheSourceReportsIt"},
		Edits: []edit{{
			File: "internal/backup/router/router.go",
			Old:  `return true, s.Check()`,
			New:  "if MUTATED {\nreturn true, nil\n}\nreturn true, s.Check()",
		}},
	},
}
