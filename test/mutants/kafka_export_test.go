package mutants

var kafkaExportMutants = []mutant{
	{
		Name:  "kafka-export-stale-snapshot",
		Bug:   "a node accepts a snapshot that is older than its metadata",
		Tests: tests{"test/fake/migration": "TestAStaleSnapshotIsRejectedAndReplaced"},
		Edits: []edit{{
			File: "internal/kafkadata/export/node.go",
			Old:  `case !s.Source.Covers(own):`,
			New:  `case !s.Source.Covers(own) && !MUTATED:`,
		}},
	},
	{
		Name:  "kafka-export-unguarded",
		Bug:   "Chronik can start on a partly exported directory",
		Tests: tests{"test/fake/migration": "TestPowerCutAtEveryStep"},
		Edits: []edit{{
			File: "internal/kafkadata/export/convert.go",
			Old:  `return datadir.MarkExporting(`,
			New:  `if MUTATED { return nil }; return datadir.MarkExporting(`,
		}},
	},
	{
		Name:  "kafka-share-updates-compacted",
		Bug:   "the cleaner keeps only the last of Kafka's share updates",
		Tests: tests{"internal/storage/compaction": "TestOnlyASnapshotSupersedesDeltas"},
		Edits: []edit{{
			File: "internal/storage/compaction/deltas.go",
			Old:  `if !d.Match(key) {`,
			New:  `if !d.Match(key) || MUTATED {`,
		}},
	},
}
