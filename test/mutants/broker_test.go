package mutants

var brokerMutants = []mutant{
	{
		Name:  "broker-duplicate-acked-at-once",
		Bug:   "the retry of a batch is acknowledged before the batch is",
		Tests: tests{"internal/broker": "TestDuplicateWaitsForTheFlush"},
		Edits: []edit{{
			File: "internal/broker/produce.go",
			Old:  `if r.body.Acks != acksNone {`,
			New:  `if r.body.Acks != acksNone && !(a.Duplicate && MUTATED) {`,
		}},
	},
	{
		Name:  "broker-session-no-rotation",
		Bug:   "a fetch session reads its partitions always in the same order",
		Tests: tests{"internal/broker": "TestSessionsStarveNobody"},
		Edits: []edit{{
			File: "internal/broker/fetch_session.go",
			Old:  `if f.forgotten || (f.bytes > 0) != gave {`,
			New:  `if f.forgotten || (f.bytes > 0) != (gave != MUTATED) {`,
		}},
	},
	{
		Name:  "broker-rights-outlive-acls",
		Bug:   "a client that has written to a topic may do so for ever",
		Tests: tests{"internal/broker": "TestRevokedRights"},
		Edits: []edit{{
			File: "internal/broker/authorization_cache.go",
			Old:  `if g.edition != by || g.byID != byID {`,
			New:  `if g.edition != by && !MUTATED || g.byID != byID {`,
		}},
	},
	{
		Name:  "listener-no-order",
		Bug:   "responses overtake each other",
		Tests: tests{"internal/listener": "TestResponsesKeepTheOrderOfRequests"},
		Edits: []edit{{
			File: "internal/listener/write.go",
			Old:  `for last.next != nil && last.next.done {`,
			New:  `for last.next != nil && (last.next.done || MUTATED) {`,
		}},
	},
}
