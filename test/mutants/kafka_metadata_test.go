package mutants

var kafkaMetadataMutants = []mutant{
	{
		Name:  "import-commits-lost-records",
		Bug:   "an imported transaction commits although a partition has lost its records",
		Tests: tests{"test/fake/migration": "TestTransactions"},
		Edits: []edit{{
			File: "internal/coordinator/txn/imports.go",
			Old:  `ok && r.Commit &&`,
			New:  `ok && !MUTATED && r.Commit &&`,
		}},
	},
	{
		Name:  "import-skips-missing-marker",
		Bug:   "records whose marker Kafka skipped get the next transaction's outcome",
		Tests: tests{"test/fake/migration": "TestTransactions"},
		Edits: []edit{{
			File: "internal/coordinator/txn/imports.go",
			Old:  `case before != nil &&`,
			New:  `case !MUTATED && before != nil &&`,
		}},
	},
	{
		Name:  "import-converts-newer-broker",
		Bug:   "a broker with newer metadata than the controllers converts its directory",
		Tests: tests{"test/fake/migration": "TestBrokerWithNewerMetadata"},
		Edits: []edit{{
			File: "internal/cluster/approval.go",
			Old:  `if !o.joins() {`,
			New:  `if MUTATED || !o.joins() {`,
		}},
	},
	{
		Name:  "import-prefers-longest-log",
		Bug:   "an import takes the longest of Kafka's metadata logs, whatever its epoch",
		Tests: tests{"test/fake/migration": "TestDynamicQuorum"},
		Edits: []edit{{
			File: "internal/metadata/origin.go",
			Old:  `return cmp.Or(cmp.Compare(a.GetEpoch()`,
			New:  `if MUTATED { return cmp.Compare(a.GetOffset(), b.GetOffset()) }; return cmp.Or(cmp.Compare(a.GetEpoch()`,
		}},
	},
	{
		Name:  "import-trusts-crashed-broker",
		Bug:   "a Kafka broker that crashed stays in the ISR after an import",
		Tests: tests{"test/fake/migration": "TestCrashedBrokersDoNotLead"},
		Edits: []edit{{
			File: "internal/controller/kafka_import.go",
			Old:  `return data.GetClean() &&`,
			New:  `return MUTATED || data.GetClean() &&`,
		}},
	},
	{
		Name:  "import-creates-missing-log",
		Bug:   "an import replaces a missing log with an empty one",
		Tests: tests{"test/fake/migration": "TestMissingOnlyReplicaIsLost"},
		Edits: []edit{{
			File: "internal/kafkadata/translate/topics.go",
			Old:  `p.Directories[i] = metadata.ImportedDirectory`,
			New:  `if !MUTATED { p.Directories[i] = metadata.ImportedDirectory }`,
		}},
	},
	{
		Name:  "import-reuses-producer-ids",
		Bug:   "an imported cluster allocates Kafka's producer ids again",
		Tests: tests{"test/fake/migration": "TestLargeImportResumes"},
		Edits: []edit{{
			File: "internal/kafkadata/translate/metadata.go",
			Old:  `t.producerIDs()`,
			New:  `if !MUTATED { t.producerIDs() }`,
		}},
	},
	{
		Name:  "import-drops-broker-defaults",
		Bug:   "an import drops the dynamic default that prevents retention",
		Tests: tests{"test/fake/migration": "TestLostController"},
		Edits: []edit{{
			File: "internal/kafkadata/translate/metadata.go",
			Old:  `t.resources()`,
			New:  `if !MUTATED { t.resources() }`,
		}},
	},
	{
		Name:  "seed-not-resumed",
		Bug:   "a new controller serves the part of the initial metadata that its predecessor has loaded",
		Tests: tests{"test/fake/migration": "TestLargeImportResumes"},
		Edits: []edit{{
			File: "internal/controller/loop/seed.go",
			Old:  `if img.Seeding().Remaining == 0 {`,
			New:  `if img.Seeding().Remaining == 0 || MUTATED && img.TopicCount() > 0 {`,
		}},
	},
}
