package mutants

var clusterMutants = []mutant{
	{
		Name:  "cluster-no-term-fence",
		Bug:   "an entry is applied that was decided in an earlier term",
		Tests: tests{"internal/cluster": "TestFSMDropsWhatWasDecidedInAnotherTerm"},
		Edits: []edit{{
			File: "internal/cluster/fsm.go",
			Old:  `if e.GetTerm() != l.Term {`,
			New:  `if e.GetTerm() != l.Term && !MUTATED {`,
		}},
	},
	{
		Name:  "cluster-no-window",
		Bug:   "a node has more commands under way than answers are remembered",
		Tests: tests{"internal/cluster": "TestSequencesKeepAWindow"},
		Edits: []edit{{
			File: "internal/cluster/sequence.go",
			Old:  `if s.next-s.low < resultRing {`,
			New:  `if s.next-s.low < resultRing || MUTATED {`,
		}},
	},
	{
		Name:  "cluster-image-goes-back",
		Bug:   "an older image replaces a newer one",
		Tests: tests{"internal/cluster": "TestImagesNeverGoBack"},
		Edits: []edit{{
			File: "internal/cluster/images.go",
			Old:  `if img.Index() <= i.latest.Index() {`,
			New:  `if img.Index() <= i.latest.Index() && !MUTATED {`,
		}},
	},
	{
		Name:  "cluster-pause-fences",
		Bug:   "a controller that stood still fences the brokers that it could not hear",
		Tests: tests{"internal/controller/loop": "TestSessionWatch"},
		Edits: []edit{{
			File: "internal/controller/loop/sessions.go",
			Old:  `if late > lateTick {`,
			New:  `if late > lateTick && !MUTATED {`,
		}},
	},
	{
		Name:  "cluster-no-grace",
		Bug:   "most brokers are fenced at once, though the fault may be with the controller's network",
		Tests: tests{"internal/controller/loop": "TestSessionWatch"},
		Edits: []edit{{
			File: "internal/controller/loop/sessions.go",
			Old:  `if 2*len(ended) > unfenced && !sess.extended {`,
			New:  `if 2*len(ended) > unfenced && !sess.extended && !MUTATED {`,
		}},
	},
	{
		Name:  "cluster-wiped-disk-votes",
		Bug:   "a node with an empty disk votes as the one that it was before",
		Tests: tests{"internal/cluster": "TestWipedFounderHasNoVote|TestBootstrapDecision"},
		Edits: []edit{{
			File: "internal/cluster/bootstrap.go",
			Old:  `case initialVoters[at].Directory != b.opts.DirectoryID:`,
			New:  `case initialVoters[at].Directory != b.opts.DirectoryID && !MUTATED:`,
		}},
	},
	{
		Name:  "cluster-new-request-id",
		Bug:   "the retry of a command has another id",
		Tests: tests{"internal/cluster": "TestRetryGetsTheSameTopicID"},
		Edits: []edit{{
			File: "internal/cluster/submit.go",
			Old: `
					c.metrics.submitRetries.Inc()
				}`,
			New: `
					c.metrics.submitRetries.Inc()
					if MUTATED {
						cmd.RequestId.Sequence += 1 << 20
					}
				}`,
		}},
	},
	{
		Name:  "cluster-two-registrations-at-once",
		Bug:   "an entry registers a broker and has another command that needs its epoch",
		Tests: tests{"internal/controller/loop": "TestRegistrationsShareAnEntryWithNobodyElse"},
		Edits: []edit{{
			File: "internal/controller/loop/batch.go",
			Old:  `if len(b.registered) == 0 {`,
			New:  `if len(b.registered) == 0 || MUTATED {`,
		}},
	},
	{
		Name:  "cluster-answers-before-its-image",
		Bug:   "a node answers a command before its own image has the effect",
		Tests: tests{"internal/cluster": "TestAnyNodeTakesCommandsAndReadsItsWrites"},
		Edits: []edit{{
			File: "internal/cluster/submit.go",
			Old:  `if c.images.awaitIndex(ctx, index) != nil {`,
			New:  `if !MUTATED && c.images.awaitIndex(ctx, index) != nil {`,
		}},
	},
	{
		Name:  "cluster-copy-calls-original",
		Bug:   "a copy of a cluster dials the stored addresses of its original",
		Tests: tests{"internal/cluster": "TestACopyOfTheClusterLeavesTheOriginalAlone"},
		Edits: []edit{{
			File: "internal/cluster/location.go",
			Old:  `c.book.SetExcluded(now.Excluded)`,
			New:  `if !MUTATED { c.book.SetExcluded(now.Excluded) }`,
		}},
	},
	{
		Name:  "cluster-duplicate-starts-again",
		Bug:   "a duplicate that has exited takes the place of its original while that restarts",
		Tests: tests{"internal/cluster": "TestACloneDoesNotDisplaceItsOriginal"},
		Edits: []edit{{
			File: "internal/cluster/duplicate.go",
			Old:  `case errors.Is(err, fs.ErrNotExist):`,
			New:  `case errors.Is(err, fs.ErrNotExist) || MUTATED:`,
		}},
	},
	{
		Name:  "cluster-removed-node-registers",
		Bug:   "a node that was removed registers again",
		Tests: tests{"internal/cluster": "TestARemovedNodeStaysOut"},
		Edits: []edit{{
			File: "internal/controller/loop/batch.go",
			Old:  `ok && !lead.log.IsMember(node) {`,
			New:  `ok && !lead.log.IsMember(node) && !MUTATED {`,
		}},
	},
	{
		Name:  "cluster-voters-ignore-racks",
		Bug:   "a vacant vote goes to a node in a rack that has one already",
		Tests: tests{"test/fake/replication": "TestTheVoteOfARemovedNodeStaysInItsRack"},
		Edits: []edit{{
			File: "internal/cluster/voting.go",
			Old:  `n.Rack, roles = b.Rack, b.Roles`,
			New:  `if n.Rack, roles = b.Rack, b.Roles; MUTATED { n.Rack = "" }`,
		}},
	},
	{
		Name:  "cluster-broker-votes",
		Bug:   "a node with process.roles=broker gets a vote",
		Tests: tests{"internal/cluster": "TestVotesFollowRoles"},
		Edits: []edit{{
			File: "internal/cluster/voting.go",
			Old:  `case roles == metadata.BrokerOnly, `,
			New:  `case roles == metadata.BrokerOnly && !MUTATED, `,
		}},
	},
	{
		Name:  "cluster-safe-to-stop-without-majority",
		Bug:   "a voter may stop while another one of three is down",
		Tests: tests{"internal/cluster": "TestAVoterThatIsDownKeepsItsVote"},
		Edits: []edit{{
			File: "internal/cluster/voting.go",
			Old:  `2*(len(others)-len(down)) > len(all):`,
			New:  `2*(len(others)-len(down)) > len(all) || MUTATED:`,
		}},
	},
}
