package mutants

var shareGroupMutants = []mutant{
	{
		Name:  "share-group-assigns-uninitialized",
		Bug:   "a partition is assigned before its share state exists",
		Tests: tests{"internal/coordinator/group": "TestRandomShareGroups"},
		Edits: []edit{{
			File: "internal/coordinator/group/consumer/plan.go",
			Old:  `return !membership.Contains(initialized, id, p) }`,
			New:  `return !membership.Contains(initialized, id, p) && !MUTATED }`,
		}},
	},
	{
		Name:  "share-group-changes-state-early",
		Bug:   "share state changes although the intent is not committed",
		Tests: tests{"internal/coordinator/group": "TestShareStateChangesOnlyAfterItsIntentCommits"},
		Edits: []edit{{
			File: "internal/coordinator/group/share_state.go",
			Old:  `case err = <-committed:`,
			New: `case err = <-committed:
			if MUTATED {
				err = nil
			}`,
		}},
	},
	{
		Name:  "share-group-completes-replaced-reset",
		Bug:   "the result of an earlier reset completes a later one",
		Tests: tests{"internal/coordinator/group": "TestOverlappingResets"},
		Edits: []edit{{
			File: "internal/coordinator/group/share_state.go",
			Old:  `if epoch != s.ledger.Epoch {`,
			New:  `if epoch != s.ledger.Epoch && !MUTATED {`,
		}},
	},
	{
		Name:  "share-group-joins-during-deletion",
		Bug:   "a member joins a share group whose state is being deleted",
		Tests: tests{"internal/coordinator/group": "TestShareJoinDuringAdministration"},
		Edits: []edit{{
			File: "internal/coordinator/group/share_group.go",
			Old:  `case s.ledger.DeletesGroup:`,
			New:  `case s.ledger.DeletesGroup && !MUTATED:`,
		}},
	},
	{
		Name:  "share-group-skips-new-partition",
		Bug:   "a share group skips the first records of an added partition",
		Tests: tests{"internal/coordinator/group": "TestShareJoinReceivesItsAssignment"},
		Edits: []edit{{
			File: "internal/coordinator/group/ledger/ledger.go",
			Old:  `if l.Topics[topic.ID] != nil {`,
			New:  `if l.Topics[topic.ID] != nil && !MUTATED {`,
		}},
	},
}
