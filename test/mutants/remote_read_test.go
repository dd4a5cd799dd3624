package mutants

var remoteReadMutants = []mutant{
	{
		Name:  "remote-out-of-range",
		Bug:   "a failing object store makes consumers reset their offsets",
		Tests: tests{"test/fake/sim": "TestRemoteTruncatedObjectIsADelayedRetriableError"},
		Edits: []edit{{
			File: "internal/replica/remote.go",
			Old:  `return fmt.Errorf("%w: %w", ErrRemote, err)`,
			New:  `if MUTATED { return storage.ErrOutOfRange }; return fmt.Errorf("%w: %w", ErrRemote, err)`,
		}},
	},
	{
		Name:  "remote-unverified",
		Bug:   "a corrupt chunk is served from the object store",
		Tests: tests{"internal/tier/remote": "TestFailuresNameTheirCauseAndHeal"},
		Edits: []edit{{
			File: "internal/tier/remote/download.go",
			Old:  `err := v.add(p); err != nil`,
			New:  `err := v.add(p); err != nil && !MUTATED`,
		}},
	},
	{
		Name:  "remote-aborted-omitted",
		Bug:   "remote records of aborted transactions appear committed",
		Tests: tests{"internal/tier/remote": "TestCommittedReadsListAbortedTransactions"},
		Edits: []edit{{
			File: "internal/tier/remote/read.go",
			Old:  `if q.Committed {`,
			New:  `if q.Committed && !MUTATED {`,
		}},
	},
	{
		Name:  "remote-cache-thrashes",
		Bug:   "cold readers evict each other's downloads",
		Tests: tests{"internal/tier/remote": "Test200ColdReadersProgressInABoundedCache"},
		Edits: []edit{{
			File: "internal/tier/cache/eviction.go",
			Old:  `case f.wanted &&`,
			New:  `case f.wanted && !MUTATED &&`,
		}},
	},
}
