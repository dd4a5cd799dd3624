package mutants

var coordinatorMutants = []mutant{
	{
		Name:  "group-commit-in-any-generation",
		Bug:   "a member of an earlier generation commits offsets",
		Tests: tests{"internal/coordinator/group": "TestDialogues"},
		Edits: []edit{{
			File: "internal/coordinator/group/offsets.go",
			Old:  `case req.Generation != g.generation:`,
			New:  `case req.Generation != g.generation && !MUTATED:`,
		}},
	},
	{
		Name:  "group-active-offsets-expire",
		Bug:   "offsets of a group with members expire",
		Tests: tests{"internal/coordinator/group": "TestDialogues"},
		Edits: []edit{{
			File: "internal/coordinator/group/offsets.go",
			Old: `
					return byCommit // for topics to which no member is subscribed
				default:`,
			New: `
					return byCommit // for topics to which no member is subscribed
				case MUTATED:
					return byCommit
				default:`,
		}},
	},
	{
		Name:  "group-generation-not-written",
		Bug:   "the generation of a group is not in its log",
		Tests: tests{"internal/coordinator/group": "TestDialogues"},
		Edits: []edit{{
			File: "internal/coordinator/group/join.go",
			Old: `
				res.Records = append(res.Records, rec)
				for _, mb := range g.order {`,
			New: `
				if !MUTATED {
					res.Records = append(res.Records, rec)
				}
				for _, mb := range g.order {`,
		}},
	},
	{
		Name:  "coordinator-answers-before-commit",
		Bug:   "a coordinator answers before its record is committed",
		Tests: tests{"internal/coordinator": "TestReplyWaitsForTheHighWatermark"},
		Edits: []edit{{
			File: "internal/coordinator/shard.go",
			Old:  `if b == nil || res.Stateless || res.Reads && (b == s.tail || !s.log.Commits()) {`,
			New:  `if b == nil || res.Stateless || res.Reads && (b == s.tail || !s.log.Commits()) || MUTATED {`,
		}},
	},
	{
		Name:  "coordinator-answers-unloaded",
		Bug:   "a coordinator answers without what its log has",
		Tests: tests{"internal/coordinator": "TestUnloadAndNewerEpochs|TestWhileItLoadsTheShardSaysSo"},
		Edits: []edit{{
			File: "internal/coordinator/shard.go",
			Old:  `return m.Apply(rec)`,
			New: `
				if MUTATED {
					return nil
				}
				return m.Apply(rec)`,
		}},
	},
}
