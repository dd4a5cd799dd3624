package mutants

var mirrorAdminMutants = []mutant{
	{
		Name:  "reverse-to-earlier-cutover",
		Bug:   "after a failback, a reversal on the wrong cluster truncates at the points of the earlier cutover",
		Tests: tests{"test/fake/mirror": "TestReverseOnlyFromTheLatestCutover"},
		Edits: []edit{{
			File: "internal/mirror/service/reverse.go",
			Old:  `case tookOverLater(local, remote, otherID):`,
			New:  `case tookOverLater(local, remote, otherID) && !MUTATED:`,
		}},
	},
	{
		Name:  "reverse-recreated-topic",
		Bug:   "a reversal truncates a topic that only has the name of the mirrored one",
		Tests: tests{"test/fake/mirror": "TestReverseOnlyFromTheLatestCutover"},
		Edits: []edit{{
			File: "internal/mirror/service/reverse.go",
			Old:  `remote.GetOrigin().GetSourceTopicId()):`,
			New:  `remote.GetOrigin().GetSourceTopicId()) && !MUTATED:`,
		}},
	},
	{
		Name:  "reverse-hides-committed-records",
		Bug:   "the preview of a failback omits the committed records of a transaction that the failover has aborted",
		Tests: tests{"test/fake/mirror": "TestAFailbackShowsEveryLoss"},
		Edits: []edit{{
			File: "internal/mirror/service/reverse.go",
			Old:  `start = min(start, aborted.GetFirstOffset())`,
			New:  "if !MUTATED {\nstart = min(start, aborted.GetFirstOffset())\n}",
		}},
	},
	{
		Name:  "undo-to-a-truncated-source",
		Bug:   "a drill is undone although the source has lost records that only the standby has",
		Tests: tests{"test/fake/mirror": "TestUndoNeedsAnIntactSource"},
		Edits: []edit{{
			File: "internal/mirror/service/ends.go",
			Old:  `case requested &&`,
			New:  `case requested && !MUTATED &&`,
		}},
	},
	{
		Name:  "promotion-ignores-corruption",
		Bug:   "a promotion ends the repair of a corrupt copy from its source",
		Tests: tests{"test/fake/mirror": "TestAPromotionWaitsForTheRepairOfACorruptCopy"},
		Edits: []edit{{File: "internal/mirror/promotion.go", Old: `s.GetUnreadable() != ""`, New: `s.GetUnreadable() != "" && !MUTATED`}},
	},
	{
		Name:  "reverse-keeps-group-offsets",
		Bug:   "after a failback, a group keeps an offset beyond the cut and skips the new records",
		Tests: tests{"test/fake/mirror": "TestFailbackRewindsGroupsBeyondTheCut"},
		Edits: []edit{{
			File: "internal/coordinator/group/mirror.go",
			Old:  `c.Offset > point.GetOffset()`,
			New:  `c.Offset > point.GetOffset() && !MUTATED`,
		}},
	},
}
