package mutants

var mirrorCopyMutants = []mutant{
	{
		Name:  "broker-keeps-old-producer-ids",
		Bug:   "after the producer ids have jumped, a broker still issues those of its cached block",
		Tests: tests{"internal/broker": "TestNewProducersGetIDsAboveTheJump"},
		Edits: []edit{{
			File: "internal/broker/init_producer_id.go",
			Old:  `if p.next < floor {`,
			New:  `if p.next < floor && !MUTATED {`,
		}},
	},
	{
		Name:  "backup-continues-after-a-failback",
		Bug:   "a backup continues across a failback that has recopied the log, and keeps a deleted key",
		Tests: tests{"test/fake/mirror": "TestBackupsAfterAFailback"},
		Edits: []edit{{
			File: "internal/backup/round.go",
			Old:  `p.Mirror().GetTruncatedEpoch() {`,
			New:  `p.Mirror().GetTruncatedEpoch() && !MUTATED {`,
		}},
	},
}
