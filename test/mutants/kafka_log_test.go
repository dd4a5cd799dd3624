package mutants

var kafkaLogMutants = []mutant{
	{
		Name:  "kafka-log-truncate-original",
		Bug:   "a truncation writes Kafka's original segment",
		Tests: tests{"internal/kafkadata": "TestUndoAfterWritesTruncationCompactionAndRetention"},
		Edits: []edit{{
			File: "internal/storage/imported.go",
			Old:  `if s == s.log.active() {`,
			New:  `if s == s.log.active() || MUTATED {`,
		}},
	},
	{
		Name:  "kafka-log-index-original",
		Bug:   "an index write reaches Kafka's original",
		Tests: tests{"internal/kafkadata": "TestPowerCutDuringTruncationKeepsTheOriginals"},
		Edits: []edit{{
			File: "internal/storage/imported.go",
			Old:  `linked.Load() && err == nil {`,
			New:  `linked.Load() && err == nil && !MUTATED {`,
		}},
	},
	{
		Name:  "kafka-log-unsynced",
		Bug:   "an import completes before its logs are durable",
		Tests: tests{"internal/kafkadata": "TestPowerCutDuringImport"},
		Edits: []edit{{
			File: "internal/kafkadata/import.go",
			Old:  `if err == nil && noVolume == nil {`,
			New:  `if err == nil && noVolume == nil && !MUTATED {`,
		}},
	},
	{
		Name:  "kafka-log-unguarded",
		Bug:   "Kafka can start on a partly imported directory",
		Tests: tests{"internal/kafkadata": "TestPowerCutDuringImport"},
		Edits: []edit{{
			File: "internal/kafkadata/import.go",
			Old:  `Guarded: true`,
			New:  `Guarded: !MUTATED`,
		}},
	},
	{
		Name:  "kafka-log-discard-restored",
		Bug:   "a resumed undo removes the files that it has restored",
		Tests: tests{"internal/kafkadata": "TestPowerCutDuringUndo"},
		Edits: []edit{{
			File: "internal/kafkadata/undo.go",
			Old:  `if j.allMoved() {`,
			New:  `if j.allMoved() || MUTATED {`,
		}},
	},
	{
		Name:  "kafka-log-gaps",
		Bug:   "gaps between Kafka's segments are left open",
		Tests: tests{"internal/kafkadata": "TestImportedLogs"},
		Edits: []edit{{
			File: "internal/kafkadata/log_read.go",
			Old:  `for r.End < to {`,
			New:  `for r.End < to && !MUTATED {`,
		}},
	},
}
