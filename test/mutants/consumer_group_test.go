package mutants

var consumerGroupMutants = []mutant{
	{
		Name:  "consumer-assigns-held-partition",
		Bug:   "a member receives a partition that another member still holds",
		Tests: tests{"internal/coordinator/group": "TestRandomMixedGroups"},
		Edits: []edit{{
			File: "internal/coordinator/group/membership/reconcile.go",
			Old:  `case blocked(key, p):`,
			New:  `case blocked(key, p) && !MUTATED:`,
		}},
	},
	{
		Name:  "consumer-silence-releases",
		Bug:   "a heartbeat without owned partitions counts as their release",
		Tests: tests{"internal/coordinator/group": "TestPartitionMovesOnlyAfterItsRelease"},
		Edits: []edit{{
			File: "internal/coordinator/group/membership/assignment.go",
			Old:  `if owned == nil ||`,
			New:  `if owned == nil && !MUTATED ||`,
		}},
	},
	{
		Name:  "consumer-lost-responses-fence",
		Bug:   "a member is fenced after two lost responses",
		Tests: tests{"internal/coordinator/group": "TestLostResponsesDoNotFence"},
		Edits: []edit{{
			File: "internal/coordinator/group/roster_heartbeat.go",
			Old:  `case h.Epoch != mb.Current.Epoch:`,
			New:  `case h.Epoch != mb.Current.Epoch && !MUTATED:`,
		}},
	},
	{
		Name:  "consumer-uncommitted-epoch",
		Bug:   "a heartbeat returns an epoch that is not committed",
		Tests: tests{"internal/coordinator/group": "TestHeartbeatsWhileTheLogStalls"},
		Edits: []edit{{
			File: "internal/coordinator/group/roster_heartbeat.go",
			Old:  `s.position <= r.m.committed`,
			New:  `s.position <= r.m.committed || MUTATED`,
		}},
	},
	{
		Name:  "consumer-commit-before-grant",
		Bug:   "a commit is accepted from an epoch before the member received the partition",
		Tests: tests{"internal/coordinator/group": "TestCommitEpochsSurviveATakeover"},
		Edits: []edit{{
			File: "internal/coordinator/group/membership/reconcile.go",
			Old:  `ok && epoch >= grant.Epoch`,
			New:  `ok && (epoch >= grant.Epoch || MUTATED)`,
		}},
	},
	{
		Name:  "consumer-job-revives-group",
		Bug:   "a late assignment is written for a deleted group",
		Tests: tests{"internal/coordinator/group": "TestSlowAssignment"},
		Edits: []edit{{
			File: "internal/coordinator/group/roster_target.go",
			Old:  `r.TargetEpoch == targetEpoch && !now.Stalled`,
			New:  `r.TargetEpoch == targetEpoch && !now.Stalled || MUTATED`,
		}},
	},
	{
		Name:  "consumer-pattern-ignores-acls",
		Bug:   "a member keeps a matched topic that it may no longer describe",
		Tests: tests{"internal/coordinator/group": "TestPatternsFollowTopicsAndACLs"},
		Edits: []edit{{
			File: "internal/coordinator/group/consumer/consumer.go",
			Old:  `return matched && cluster`,
			New:  `return matched && MUTATED || matched && cluster`,
		}},
	},
	{
		Name:  "consumer-offsets-expire-early",
		Bug:   "offsets expire as soon as a consumer group is empty",
		Tests: tests{"internal/coordinator/group": "TestOffsetsOfAConsumerGroupExpire"},
		Edits: []edit{{
			File: "internal/coordinator/group/offsets.go",
			Old:  `case state != nil && g.empty():`,
			New: `case state != nil && g.empty() && MUTATED:
					return byCommit
				case state != nil && g.empty():`,
		}},
	},
	{
		Name:  "consumer-upgrade-forgets-owned",
		Bug:   "an upgrade ignores what a cooperative member owns during a rebalance",
		Tests: tests{"internal/coordinator/group": "TestUpgradeAnswersWaitingRequests"},
		Edits: []edit{{
			File: "internal/coordinator/group/migration.go",
			Old:  `owned[i] = s.Owned`,
			New:  `if !MUTATED { owned[i] = s.Owned }`,
		}},
	},
	{
		Name:  "consumer-downgrade-skips-rebalance",
		Bug:   "the rebalance after a downgrade is not in the log",
		Tests: tests{"internal/coordinator/group": "TestStaticMemberChangesItsProtocol"},
		Edits: []edit{{
			File: "internal/coordinator/group/records.go",
			Old:  `if md.NeedsRebalance {`,
			New:  `if md.NeedsRebalance && !MUTATED {`,
		}},
	},
	{
		Name:  "consumer-downgrade-mixes-epochs",
		Bug:   "a group is downgraded while its members are in different epochs",
		Tests: tests{"internal/coordinator/group": "TestDowngradeKeepsEveryGenerationValid"},
		Edits: []edit{{
			File: "internal/coordinator/group/migration.go",
			Old:  `if mb.Current.Epoch != md.Generation {`,
			New:  `if mb.Current.Epoch != md.Generation && !MUTATED {`,
		}},
	},
}
