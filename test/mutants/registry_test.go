package mutants

var registryMutants = []mutant{
	{
		Name:  "registry-reuses-ids",
		Bug:   "the ID of a permanently deleted schema is assigned again",
		Tests: tests{"internal/registry": "TestIDsAreNeverReused"},
		Edits: []edit{{
			File: "internal/registry/state/register.go",
			Old:  `wanted.ID, wanted.GUID = lastID+1, s.newGUID(&wanted, lastID+1)`,
			New:  `wanted.ID, wanted.GUID = lastID+1, s.newGUID(&wanted, lastID+1); if MUTATED { wanted.ID = int32(s.digests.len()) + 1 }`,
		}},
	},
	{
		Name:  "registry-reuses-external-ids",
		Bug:   "an ID of the registry that stores its schemas in _schemas is assigned again",
		Tests: tests{"test/fake/sim": "TestTheRegistryAvoidsTheIDsOfAnExternalOne"},
		Edits: []edit{{
			File: "internal/registry/external/guard.go",
			Old:  `return schema.RoomAbove(f.maxID), nil`,
			New:  `if MUTATED { return 0, nil }; return schema.RoomAbove(f.maxID), nil`,
		}},
	},
	{
		Name:  "registry-commits-stale-check",
		Bug:   "a schema is registered although its subject changed during the compatibility check",
		Tests: tests{"internal/registry": "TestARegistrationRepeatsIfItsInputsChange"},
		Edits: []edit{{
			File: "internal/registry/state/register.go",
			Old:  `if !r.holdsIn(s) {`,
			New:  `if !r.holdsIn(s) && !MUTATED {`,
		}},
	},
	{
		Name:  "registry-deletes-referenced",
		Bug:   "a referenced version can be deleted",
		Tests: tests{"internal/registry": "TestReferences"},
		Edits: []edit{{
			File: "internal/registry/state/delete.go",
			Old:  `if !checked[referrer.ID] &&`,
			New:  `if !MUTATED && !checked[referrer.ID] &&`,
		}},
	},
	{
		Name:  "registry-reads-uncommitted",
		Bug:   "a read returns a schema whose ID a failover can reassign",
		Tests: tests{"internal/registry/state": "TestReadsSeeOnlyCommittedWrites"},
		Edits: []edit{{
			File: "internal/registry/state/machine.go",
			Old:  `if inherited {`,
			New:  `if inherited || MUTATED {`,
		}},
	},
	{
		Name:  "registry-trusts-stale-image",
		Bug:   "an isolated node reports that a new schema does not exist",
		Tests: tests{"test/fake/sim": "TestAnIsolatedRegistryIsUnavailable"},
		Edits: []edit{{
			File: "internal/registry/coordinator.go",
			Old:  `if err := s.options.Quorum.Sync(ctx); err != nil {`,
			New:  `if err := s.options.Quorum.Sync(ctx); err != nil && !MUTATED {`,
		}},
	},
	{
		Name:  "registry-reference-skips-acl",
		Bug:   "a client gains access to a schema by referencing it",
		Tests: tests{"internal/registry": "TestAReferenceRevealsNothingElse"},
		Edits: []edit{{
			File: "internal/registry/references.go",
			Old:  `v != nil && c.readable(v) {`,
			New:  `v != nil && (c.readable(v) || MUTATED) {`,
		}},
	},
	{
		Name:  "registry-alias-skips-acl",
		Bug:   "an alias grants access to its target",
		Tests: tests{"internal/registry": "TestPermissions"},
		Edits: []edit{{
			File: "internal/registry/access.go",
			Old:  `err == nil && target != name {`,
			New:  `err == nil && target != name && !MUTATED {`,
		}},
	},
}
