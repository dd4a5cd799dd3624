package mutants

var fileMutants = []mutant{
	{
		Name:  "wal-truncation-unnoticed",
		Bug:   "a truncated WAL passes for a complete one",
		Tests: tests{"internal/storage": "TestWALSalvage"},
		Edits: []edit{{
			File: "internal/storage/wal/read.go",
			Old:  `if c.end != unknownEnd &&`,
			New:  `if c.end != unknownEnd && !MUTATED &&`,
		}},
	},
	{
		Name:  "wal-salvage-undoes-truncation",
		Bug:   "a WAL without its checkpoint restores records of an earlier leader",
		Tests: tests{"internal/storage": "TestWALWithoutItsCheckpointUndoesNothing"},
		Edits: []edit{{
			File: "internal/storage/wal_salvage.go",
			Old:  `|| b.LeaderEpoch() < w.epoch`,
			New:  `|| b.LeaderEpoch() < w.epoch && !MUTATED`,
		}},
	},
	{
		Name:  "incomplete-log-opens",
		Bug:   "a log opens although the WAL has lost its records",
		Tests: tests{"internal/storage": "TestWALSalvage"},
		Edits: []edit{{
			File: "internal/storage/recover_log.go",
			Old:  `if r.marked`,
			New:  `if r.marked && !MUTATED`,
		}},
	},
	{
		Name:  "flushed-offsets-unsynced",
		Bug:   "the loss of the last WAL frames passes for a torn write",
		Tests: tests{"internal/storage": "TestWALLossOfTheLastFrameIsDetected"},
		Edits: []edit{{
			File: "internal/storage/checkpointer.go",
			Old:  `if c.dir.wal.Used() > 0`,
			New:  `if c.dir.wal.Used() > 0 && !MUTATED`,
		}},
	},
	{
		Name:  "leader-epochs-unchecked",
		Bug:   "a corrupt leader-epoch-checkpoint is trusted",
		Tests: tests{"internal/storage": "TestFlippedLeaderEpochsAreRebuilt"},
		Edits: []edit{{
			File: "internal/storage/recover_log.go",
			Old:  `&& e.epochs != 0`,
			New:  `&& e.epochs != 0 && !MUTATED`,
		}},
	},
	{
		Name:  "wrong-topic-id-deletes",
		Bug:   "a wrong topic ID in partition.metadata deletes the log",
		Tests: tests{"internal/replica": "TestAWrongTopicIDIsNoEvidenceOfADeletion"},
		Edits: []edit{{
			File: "internal/replica/open.go",
			Old:  `here && created(directory)`,
			New:  `here && created(directory) && !MUTATED`,
		}},
	},
	{
		Name:  "snapshot-without-raft-log",
		Bug:   "a node that has lost raft.db starts from its snapshot",
		Tests: tests{"test/fake/corruption": "TestSweep"},
		Edits: []edit{{
			File: "internal/cluster/initial_voters.go",
			Old:  `last == 0 && term == 0`,
			New:  `last == 0 && term == 0 && !MUTATED`,
		}},
	},
}
