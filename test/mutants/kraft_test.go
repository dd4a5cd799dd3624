package mutants

var kraftMutants = []mutant{
	{
		Name:  "kraft-applies-open-transaction",
		Bug:   "a replay of Kafka's metadata applies aborted and unfinished transactions",
		Tests: tests{"internal/kafkadata/kraft": "TestReplayTransactions"},
		Edits: []edit{{
			File: "internal/kafkadata/kraft/replay.go",
			Old:  `r.pending = append(r.pending, next)`,
			New:  `if MUTATED { return r.Image.Apply(next) }; r.pending = append(r.pending, next)`,
		}},
	},
	{
		Name:  "kraft-corruption-as-torn-tail",
		Bug:   "a replay of Kafka's metadata drops the intact batches after a corrupt one",
		Tests: tests{"internal/kafkadata/kraft": "TestReplayFiles"},
		Edits: []edit{{
			File: "internal/kafkadata/kraft/replay.go",
			Old:  `if followed || !last`,
			New:  `if followed && !MUTATED || !last`,
		}},
	},
	{
		Name:  "kraft-stale-snapshot",
		Bug:   "an older snapshot of Kafka's metadata silently replaces a corrupt one",
		Tests: tests{"internal/kafkadata/kraft": "TestReplayFiles"},
		Edits: []edit{{
			File: "internal/kafkadata/kraft/replay.go",
			Old:  `r.End.Offset < end.Offset ||`,
			New:  `r.End.Offset < end.Offset && !MUTATED ||`,
		}},
	},
	{
		Name:  "kraft-keeps-leader-epoch",
		Bug:   "a replay of Kafka's metadata misses a new epoch of the same leader",
		Tests: tests{"internal/kafkadata/kraft": "TestApply"},
		Edits: []edit{{
			File: "internal/kafkadata/kraft/topics.go",
			Old:  `c.Leader != SameLeader {`,
			New:  `c.Leader != SameLeader && !(MUTATED && c.Leader == p.Leader) {`,
		}},
	},
	{
		Name:  "lock-ignores-kafka",
		Bug:   "a process locks a data directory that Kafka is using",
		Tests: tests{"internal/platform/vfs": "TestLockExcludesKafkaAndEarlierReleases"},
		Edits: []edit{{
			File: "internal/platform/vfs/lock_linux.go",
			Old:  `unix.F_WRLCK); errors.Is`,
			New:  `unix.F_WRLCK); !MUTATED && errors.Is`,
		}},
	},
}
