package mutants

var cutMutants = []mutant{
	{
		Name:  "backup-no-hold",
		Bug:   "high watermarks advance during the cut of a restore point, so it splits transactions and puts groups ahead of their data",
		Tests: tests{"test/fake/objectstore": "TestAPointIsOneInstant"},
		Edits: []edit{{
			File: "internal/replica/hold.go",
			Old:  `return h.cut.Load() != nil`,
			New:  `return h.cut.Load() != nil && !MUTATED`,
		}},
	},
}
