package mutants

var schemaFormatMutants = []mutant{
	{
		Name:  "schema-keeps-refuted-assumption",
		Bug:   "a recursive type stays compatible after the pair that its verdict assumed has failed",
		Tests: tests{"internal/schema": "TestCompatibility"},
		Edits: []edit{{
			File: "internal/schema/input/memo.go",
			Old:  `&& !m.KeepAssumed`,
			New:  `&& !m.KeepAssumed && !MUTATED`,
		}},
	},
	{
		Name:  "schema-transitive-checks-latest",
		Bug:   "a transitive level compares a schema only with the latest version",
		Tests: tests{"internal/schema": "TestLevels"},
		Edits: []edit{{
			File: "internal/schema/compatibility.go",
			Old:  `if !level.Transitive() {`,
			New:  `if !level.Transitive() || MUTATED {`,
		}},
	},
	{
		Name:  "schema-accepts-ref-cycle",
		Bug:   "a JSON schema that applies itself to the same value is accepted",
		Tests: tests{"internal/schema": "TestInvalidSchemas"},
		Edits: []edit{{
			File: "internal/schema/jsonschema/used.go",
			Old:  `&& hasCycle(used)`,
			New:  `&& hasCycle(used) && !MUTATED`,
		}},
	},
}
