package mutants

var readMutants = []mutant{
	{
		Name:  "read-on-committer",
		Bug:   "the goroutine that wakes a fetch reads from the disk",
		Tests: tests{"internal/broker": "TestBlockedReadDelaysNoOtherClient"},
		Edits: []edit{{
			File: "internal/broker/fetch_wait.go",
			Old:  `Wake() { set.tryRespond(sharedRunner) }`,
			New:  `Wake() { set.tryRespond(map[bool]runner{false: sharedRunner, true: dedicatedRunner}[MUTATED]) }`,
		}},
	},
	{
		Name:  "read-sendfile-on-committer",
		Bug:   "the goroutine that acknowledges a write also sends the file ranges queued behind it",
		Tests: tests{"internal/broker": "TestBlockedReadBehindAProduceResponse"},
		Edits: []edit{{
			File: "internal/listener/write.go",
			Old:  `s.head.onDisk() {`,
			New:  `s.head.onDisk() && !MUTATED {`,
		}},
	},
	{
		Name:  "read-cached-hides-abort",
		Bug:   "a read_committed fetch from the tail cache omits aborted transactions",
		Tests: tests{"internal/storage": "TestCachedReadsEqualOtherReads"},
		Edits: []edit{{
			File: "internal/storage/read_cached.go",
			Old:  `committed && from <`,
			New:  `!MUTATED && committed && from <`,
		}},
	},
	{
		Name:  "read-snapshot-uncommitted",
		Bug:   "a snapshot includes records above the high watermark",
		Tests: tests{"internal/storage": "TestSnapshotRanges"},
		Edits: []edit{{
			File: "internal/storage/snapshot.go",
			Old:  `committed := max(start, min(l.RetentionBound(), l.End()))`,
			New:  `committed := max(start, min(l.RetentionBound(), l.End())); if MUTATED { committed = l.End() }`,
		}},
	},
	{
		Name:  "read-snapshot-after-truncation",
		Bug:   "a snapshot returns the bytes that replaced its records",
		Tests: tests{"internal/storage": "TestSnapshotNeverReturnsOtherBytes"},
		Edits: []edit{{
			File: "internal/storage/snapshot.go",
			Old:  `!= f.truncations {`,
			New:  `!= f.truncations && !MUTATED {`,
		}},
	},
}
