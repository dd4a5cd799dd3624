package mutants

var tierUploadMutants = []mutant{
	{
		Name:  "tier-commits-stale-epoch",
		Bug:   "the controller accepts a pointer from an earlier leader epoch",
		Tests: tests{"internal/tier": "TestTheControllerFencesCommits"},
		Edits: []edit{{
			File: "internal/controller/tier.go",
			Old:  `p.LeaderEpoch != l.GetLeaderEpoch()`,
			New:  `p.LeaderEpoch != l.GetLeaderEpoch() && !MUTATED`,
		}},
	},
	{
		Name:  "tier-commits-stale-version",
		Bug:   "the controller accepts a manifest that is based on a replaced one",
		Tests: tests{"internal/tier": "TestTheControllerFencesCommits"},
		Edits: []edit{{
			File: "internal/controller/tier.go",
			Old:  `case old.Version != c.GetVersion()`,
			New:  `case old.Version != c.GetVersion() && !MUTATED`,
		}},
	},
	{
		Name:  "tier-uploads-open-transaction",
		Bug:   "records of an open transaction are uploaded without their outcome",
		Tests: tests{"test/fake/objectstore": "TestUploadsWaitForTransactionsAndKeepTheirOutcome"},
		Edits: []edit{{
			File: "internal/tier/retention.go",
			Old:  `s.End <= v.lastStable`,
			New:  `(s.End <= v.lastStable || MUTATED)`,
		}},
	},
	{
		Name:  "tier-sweeps-pending-upload",
		Bug:   "the sweeper deletes objects that can still be committed",
		Tests: tests{"test/fake/objectstore": "TestSweepsKeepWhatCanStillBeCommitted"},
		Edits: []edit{{
			File: "internal/tier/sweep.go",
			Old:  `name.Epoch < p.LeaderEpoch`,
			New:  `name.Epoch < p.LeaderEpoch || MUTATED`,
		}},
	},
	{
		Name:  "tier-sweeps-once",
		Bug:   "a single sweep deletes an object",
		Tests: tests{"test/fake/objectstore": "TestPauseDisableEnableAndDelete"},
		Edits: []edit{{
			File: "internal/tier/sweep.go",
			Old:  `if w.earlier.has(key)`,
			New:  `if w.earlier.has(key) || MUTATED`,
		}},
	},
	{
		Name:  "tier-ignores-owner-token",
		Bug:   "a reverted cluster uploads and deletes",
		Tests: tests{"test/fake/objectstore": "TestARevertedClusterResumesAfterAdoption"},
		Edits: []edit{{
			File: "internal/tier/owner.go",
			Old:  `case sequence == 0`,
			New:  `case sequence == 0 || MUTATED && key != ownerKey(img)`,
		}},
	},
	{
		Name:  "tier-ignores-dispute",
		Bug:   "a copy with the same addresses sweeps the original's objects",
		Tests: tests{"test/fake/objectstore": "TestACopyWithTheSameAddressesCannotDamageTheOriginal"},
		Edits: []edit{{
			File: "internal/tier/sweep.go",
			Old:  `!m.disputed.Load()`,
			New:  `(!m.disputed.Load() || MUTATED)`,
		}},
	},
	{
		Name:  "tier-adopts-conflict",
		Bug:   "an adoption silently discards the shorter of two conflicting histories",
		Tests: tests{"test/fake/objectstore": "TestARevertedClusterResumesAfterAdoption"},
		Edits: []edit{{
			File: "internal/tier/resume.go",
			Old:  `!bytes.Equal(ours, theirs)`,
			New:  `!bytes.Equal(ours, theirs) && !MUTATED`,
		}},
	},
	{
		Name:  "tier-ignores-owner-addresses",
		Bug:   "an unforked copy takes over the object store",
		Tests: tests{"test/fake/objectstore": "TestAnUnforkedCopyNeitherUploadsNorDeletes"},
		Edits: []edit{{
			File: "internal/tier/owner.go",
			Old:  `!stored.lists(self)`,
			New:  `!stored.lists(self) && !MUTATED`,
		}},
	},
	{
		Name:  "tier-evicts-unread",
		Bug:   "a replica deletes records whose object is missing or corrupt",
		Tests: tests{"test/fake/objectstore": "TestLocalRetentionNeverDeletesTheLastCopy"},
		Edits: []edit{{
			File: "internal/tier/evict.go",
			Old:  `m.verifyForEviction(ctx, r, key, o); err != nil`,
			New:  `m.verifyForEviction(ctx, r, key, o); err != nil && !MUTATED`,
		}},
	},
	{
		Name:  "tier-ignores-markers",
		Bug:   "a broker relies on a store that the others do not share",
		Tests: tests{"test/fake/objectstore": "TestBrokersRelyOnlyOnAStoreThatTheyShare"},
		Edits: []edit{{
			File: "internal/tier/shared.go",
			Old:  `if found > len(absent)`,
			New:  `if found > len(absent) || MUTATED`,
		}},
	},
	{
		Name:  "tier-sweeps-restored-object",
		Bug:   "the sweeper deletes a restored object before the manifest lists it again",
		Tests: tests{"test/fake/objectstore": "TestRestoredDataObjectsReturnToTheLog"},
		Edits: []edit{{
			File: "internal/tier/sweep.go",
			Old:  `used[key] || m.mayFill(`,
			New:  `used[key] || !MUTATED && m.mayFill(`,
		}},
	},
	{
		Name:  "tier-loss-in-complete-point",
		Bug:   "a point that lacks tiered records is called complete",
		Tests: tests{"test/fake/objectstore": "TestALossWithoutACopyNamesItsOffsets"},
		Edits: []edit{{
			File: "internal/backup/audit.go",
			Old:  `case err == nil || cut.held[p.id] == nil`,
			New:  `case MUTATED || err == nil || cut.held[p.id] == nil`,
		}},
	},
}
