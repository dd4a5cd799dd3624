package mutants

var walMutants = []mutant{
	{
		Name:  "wal-skip-sync",
		Bug:   "a WAL frame is acknowledged without a sync",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/wal/log.go",
			Old:  `if err := w.file.Datasync(); err != nil {`,
			New:  `if MUTATED {} else if err := w.file.Datasync(); err != nil {`,
		}},
	},
	{
		Name:  "wal-stale-frame",
		Bug:   "a frame of an earlier lap is replayed",
		Tests: tests{"internal/storage/wal": "TestFramesOfEarlierLapsAreIgnored"},
		Edits: []edit{{
			File: "internal/storage/wal/frame.go",
			Old:  `!= uint64(pos) {`,
			New:  `!= uint64(pos) && !MUTATED {`,
		}},
	},
	{
		Name:  "wal-corruption-as-torn",
		Bug:   "a corrupt frame in the middle of the WAL goes unnoticed",
		Tests: tests{"internal/storage": "TestWALSalvage"},
		Edits: []edit{{
			File: "internal/storage/wal/read.go",
			Old:  `if pos > end {`,
			New:  `if pos > end && !MUTATED {`,
		}},
	},
	{
		Name:  "wal-overwrites-held",
		Bug:   "the WAL overwrites entries whose segment could not be synced",
		Tests: tests{"internal/storage": "TestWALKeepsTheDataOfAFailedWriteBack"},
		Edits: []edit{{
			File: "internal/storage/wal/release.go",
			Old:  `if p.held() {`,
			New:  `if p.held() && !MUTATED {`,
		}},
	},
	{
		Name:  "wal-undoes-truncation",
		Bug:   "a replay restores truncated records",
		Tests: tests{"internal/storage": "TestPowerLoss"},
		Edits: []edit{{
			File: "internal/storage/wal_commit.go",
			Old:  `keys = append(keys, l.id.walKey())`,
			New:  `if !MUTATED { keys = append(keys, l.id.walKey()) }`,
		}},
	},
	{
		Name:  "wal-revokes-unsynced",
		Bug:   "a truncation revokes entries before their segment is synced",
		Tests: tests{"internal/storage": "TestWALPowerLossAfterEveryOperation"},
		Edits: []edit{{
			File: "internal/storage/wal_commit.go",
			Old:  `jobs[i].addUnsyncedLocked()`,
			New:  `if !MUTATED { jobs[i].addUnsyncedLocked() }`,
		}},
	},
	{
		Name:  "wal-undoes-compaction",
		Bug:   "a replay writes into a compacted segment",
		Tests: tests{"internal/storage": "TestWALDoesNotUndoLaterChanges"},
		Edits: []edit{{
			File: "internal/storage/replace.go",
			Old:  `err := l.dir.wal.Revoke(l.id.walKey())`,
			New:  `var err error; if !MUTATED { err = l.dir.wal.Revoke(l.id.walKey()) }`,
		}},
	},
	{
		Name:  "wal-undoes-deletion",
		Bug:   "a replay writes the records of a deleted log into its successor",
		Tests: tests{"internal/storage": "TestWALDoesNotUndoLaterChanges"},
		Edits: []edit{{
			File: "internal/storage/directory.go",
			Old:  `err = d.forgetWAL(id)`,
			New:  `if !MUTATED { err = d.forgetWAL(id) }`,
		}},
	},
	{
		Name:  "wal-failed-commit",
		Bug:   "records are acknowledged after a failed WAL commit",
		Tests: tests{"internal/storage": "TestWALFailureFallsBackToTheSegments"},
		Edits: []edit{{
			File: "internal/storage/wal_commit.go",
			Old:  `c.syncSegments(jobs[:logged])`,
			New:  `if !MUTATED { c.syncSegments(jobs[:logged]) }`,
		}},
	},
	{
		Name:  "wal-replay-unsynced",
		Bug:   "the WAL is removed before the replayed segments are synced",
		Tests: tests{"internal/storage": "TestWALPowerLossDuringTheReplay"},
		Edits: []edit{{
			File: "internal/storage/wal_replay.go",
			Old:  `if l.file != nil {`,
			New:  `if l.file != nil && !MUTATED {`,
		}},
	},
	{
		Name:  "wal-before-upgrade",
		Bug:   "the WAL is used below its feature level",
		Tests: tests{"internal/storage": "TestWALReplacesTheSyncsOfSmallAppends"},
		Edits: []edit{{
			File: "internal/storage/wal_commit.go",
			Old:  `!c.walEnabled.Load() ||`,
			New:  `!c.walEnabled.Load() && !MUTATED ||`,
		}},
	},
}
