package mutants

var mirrorMetadataMutants = []mutant{
	{
		Name:  "mirror-offsets-after-cutover",
		Bug:   "a delayed copy replaces an offset after the topic's cutover",
		Tests: tests{"internal/coordinator/binding": "TestDelayedCopiesOfOffsetsAreIgnored"},
		Edits: []edit{{
			File: "internal/coordinator/binding/mirror_offsets.go",
			Old:  `t != nil && t.Mirroring() &&`,
			New:  `t != nil && (t.Mirroring() || MUTATED) &&`,
		}},
	},
	{
		Name:  "mirror-erases-share-start",
		Bug:   "a source that reports no start offset erases the copied one, and the share group skips its backlog",
		Tests: tests{"test/fake/mirror": "TestAShareGroupKeepsAStartOffsetThatTheSourceLacks"},
		Edits: []edit{{
			File: "internal/coordinator/binding/mirror_offsets.go",
			Old:  `o.Offset.Offset < 0 && !o.Delivered`,
			New:  `o.Offset.Offset < 0 && !o.Delivered && !MUTATED`,
		}},
	},
	{
		Name:  "mirror-offsets-ahead-of-output",
		Bug:   "a group's offsets are copied before the records that its application wrote earlier",
		Tests: tests{"internal/mirror/metasync": "TestOffsetsWaitForTheOutput"},
		Edits: []edit{{
			File: "internal/mirror/metasync/checkpoints.go",
			Old:  `	if len(obstacles) == 0 {`,
			New:  `	if len(obstacles) == 0 || MUTATED {`,
		}},
	},
	{
		Name:  "mirror-promotes-busy-source",
		Bug:   "a topic is promoted although the source has received records during the final copy",
		Tests: tests{"internal/mirror/metasync": "TestPromotionChecksTheSourceAfterTheFinalCopy"},
		Edits: []edit{{
			File: "internal/mirror/promotion.go",
			Old:  `case !u.Ends.Equal(last.Ends):`,
			New:  `case !u.Ends.Equal(last.Ends) && !MUTATED:`,
		}},
	},
}
