package mutants

var validationMutants = []mutant{
	{
		Name:  "validation-skips-unopened-batches",
		Bug:   "schema validation applies only to batches that are opened for another reason",
		Tests: tests{"internal/broker": "TestSchemaValidationNamesTheRecord"},
		Edits: []edit{{
			File: "internal/broker/produce_records.go",
			Old:  `&& !validation.Enabled(t) {`,
			New:  `&& (!validation.Enabled(t) || MUTATED) {`,
		}},
	},
	{
		Name:  "validation-reuses-lookups",
		Bug:   "the lookup of an earlier request rejects a schema that has been registered since",
		Tests: tests{"internal/broker": "TestEachRequestRepeatsAFailedLookup"},
		Edits: []edit{{
			File: "internal/broker/produce.go",
			Old:  `r.schemas = validation.Request{}`,
			New:  `if !MUTATED { r.schemas = validation.Request{} }`,
		}},
	},
	{
		Name:  "validation-reorders-batches",
		Bug:   "during a registry outage, a batch with a cached schema overtakes its producer's first batch",
		Tests: tests{"internal/broker": "TestACachedSchemaDoesNotOvertakeAnUndecidedBatch"},
		Edits: []edit{{
			File: "internal/broker/produce_schemas.go",
			Old:  `if b.ProducerID() >= 0 {`,
			New:  `if b.ProducerID() >= 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "validation-rejects-from-cache",
		Bug:   "a cached schema is rejected although it has just been added to the subject",
		Tests: tests{"internal/registry/validation": "TestAJustRegisteredSchemaPasses"},
		Edits: []edit{{
			File: "internal/registry/validation/check.go",
			Old:  `case !f.known.confirmed:`,
			New:  `case !f.known.confirmed && (f.known.entry == nil || !MUTATED):`,
		}},
	},
	{
		Name:  "validation-passes-in-outage",
		Bug:   "unknown schemas pass while the registry is unavailable",
		Tests: tests{"internal/registry/validation": "TestOutage"},
		Edits: []edit{{
			File: "internal/registry/validation/check.go",
			Old:  `case c.unavailable != nil:`,
			New:  `case c.unavailable != nil && !MUTATED:`,
		}},
	},
	{
		Name:  "validation-never-expires",
		Bug:   "an idle schema passes long after its deletion",
		Tests: tests{"internal/registry/validation": "TestADeletionAppliesWithinFiveSeconds"},
		Edits: []edit{{
			File: "internal/registry/validation/validator.go",
			Old:  `if age >= maxAge {`,
			New:  `if age >= maxAge && !MUTATED {`,
		}},
	},
	{
		Name:  "validation-ignores-record-name",
		Bug:   "a Protobuf message passes because the previous record had another message of its schema",
		Tests: tests{"internal/registry/validation": "TestEveryInvalidRecordIsNamed"},
		Edits: []edit{{
			File: "internal/registry/validation/check.go",
			Old:  `recordName != f.recordName {`,
			New:  `recordName != f.recordName && !MUTATED {`,
		}},
	},
	{
		Name:  "validation-without-registry",
		Bug:   "the controller enables schema validation although no broker serves the registry",
		Tests: tests{"internal/controller": "TestValidationNeedsARegistry"},
		Edits: []edit{{
			File: "internal/controller/schema_validation.go",
			Old:  `case !d.img.ServesRegistry():`,
			New:  `case !d.img.ServesRegistry() && !MUTATED:`,
		}},
	},
}
