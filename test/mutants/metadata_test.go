package mutants

var metadataMutants = []mutant{
	{
		Name:  "metadata-snapshot-forgets-partition-epoch",
		Bug:   "a snapshot has no partition epochs",
		Tests: tests{"internal/metadata": "TestSnapshotKeepsEverything"},
		Edits: []edit{{
			File: "internal/metadata/snapshot.go",
			Old:  `if !yield(r) {`,
			New: `
				if MUTATED {
					r.GetPartition().PartitionEpoch = 0
				}
				if !yield(r) {`,
		}},
	},
	{
		Name:  "metadata-apply-iterates-map",
		Bug:   "what a change makes depends on the order of a map",
		Tests: tests{"internal/metadata": "TestReplay"},
		Edits: []edit{{
			File: "internal/metadata/convert.go",
			Old:  `ids := toIDs(list, len(list))`,
			New: `
				if MUTATED {
					set := map[ID]struct{}{}
					for _, id := range list {
						set[toID(id)] = struct{}{}
					}
					return slices.Collect(maps.Keys(set))
				}
				ids := toIDs(list, len(list))`,
		}},
	},
	{
		Name:  "metadata-published-acls-change",
		Bug:   "a change of an ACL also changes earlier images",
		Tests: tests{"internal/metadata": "TestReplay"},
		Edits: []edit{{
			File: "internal/metadata/acls.go",
			Old:  `if !d.cloned.acls {`,
			New:  `if !d.cloned.acls && (d.img.acls == nil || !MUTATED) {`,
		}},
	},
}
