package mutants

var raftMutants = []mutant{
	{
		Name:  "raftrpc-fixed-timeouts",
		Bug:   "timeouts do not follow the lateness of messages",
		Tests: tests{"internal/cluster": "TestABusyMachineIsNoFailure"},
		Edits: []edit{{
			File: "internal/platform/clock/lateness.go",
			Old:  `return min(max(usual, silenceFactor*l.Recent(now)), MaxTimeoutFactor*usual)`,
			New: `
				if MUTATED {
					return usual
				}
				return min(max(usual, silenceFactor*l.Recent(now)), MaxTimeoutFactor*usual)`,
		}},
	},
	{
		Name:  "raftrpc-unconfirmed-leader",
		Bug:   "a leader answers by what it has, although another one may have taken over",
		Tests: tests{"internal/cluster": "TestADeposedLeaderAnswersNothing"},
		Edits: []edit{{
			File: "internal/raftrpc/confirm.go",
			Old:  `// Get the context before checking Raft's state.`,
			New: `
				if MUTATED {
					return nil
				}
				// Get the context before checking Raft's state.`,
		}},
	},
	{
		Name:  "raftrpc-no-gate",
		Bug:   "heartbeats wait for a follower's disk",
		Tests: tests{"internal/raftrpc": "TestGateKeepsTheLeaderWhileFollowersDisksStall"},
		Edits: []edit{{
			File: "internal/raftrpc/gate.go",
			Old:  `ok = g.busy && g.current == from && term == from.term &&`,
			New:  `ok = g.busy && !MUTATED && g.current == from && term == from.term &&`,
		}},
	},
	{
		Name:  "raftrpc-no-conflict-check",
		Bug:   "a log that conflicts with the end of a snapshot is kept",
		Tests: tests{"internal/raftrpc": "TestConflictAtTheEndOfASnapshot"},
		Edits: []edit{{
			File: "internal/raftrpc/snapshot_receive.go",
			Old:  `case l.Term == req.LastLogTerm:`,
			New:  `case l.Term == req.LastLogTerm, MUTATED:`,
		}},
	},
	{
		Name:  "raftrpc-timeoutnow-from-anybody",
		Bug:   "any node can make another one stand for election",
		Tests: tests{"internal/raftrpc": "TestTimeoutNowIsTakenFromTheLeaderByAVoterAlone"},
		Edits: []edit{{
			File: "internal/raftrpc/instance.go",
			Old:  `case !IsNode(leader, node):`,
			New: `
				case MUTATED:
					return nil
				case !IsNode(leader, node):`,
		}},
	},
	{
		Name:  "raftrpc-deliver-failed-future",
		Bug:   "a request that has failed counts as answered",
		Tests: tests{"internal/raftrpc": "TestPipelineNeverDeliversAFailure"},
		Edits: []edit{{
			File: "internal/raftrpc/pipeline.go",
			Old:  `p.fail(fmt.Errorf("receive: %w", err))`,
			New: `
				if p.fail(fmt.Errorf("receive: %w", err)); MUTATED {
					p.responded <- <-p.inFlight
				}`,
		}},
	},
	{
		Name:  "raftrpc-no-slot-limit",
		Bug:   "a leader waits for a follower that takes nothing, for ever",
		Tests: tests{"internal/raftrpc": "TestPipelineGivesUpAStalledFollower"},
		Edits: []edit{{
			File: "internal/raftrpc/pipeline.go",
			Old:  `p.fail(errPipelineFull)`,
			New: `
				if !MUTATED {
					p.fail(errPipelineFull)
				}`,
		}},
	},
	{
		Name:  "raftrpc-no-trim",
		Bug:   "a message may have any number of bytes of entries",
		Tests: tests{"internal/raftrpc": "TestEntriesAreCutToTheLimit"},
		Edits: []edit{{
			File: "internal/raftrpc/calls.go",
			Old:  `if size+n > maxAppend && k > 0 {`,
			New:  `if size+n > maxAppend && k > 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "raftrpc-unbounded-commit",
		Bug:   "a follower commits entries that the leader has not compared",
		Tests: tests{"internal/raftrpc": "TestNothingIsCommittedThatWasNotCompared"},
		Edits: []edit{{
			File: "internal/raftrpc/codec.go",
			Old:  `return min(index, previous+uint64(entries))`,
			New: `
				if MUTATED {
					return index
				}
				return min(index, previous+uint64(entries))`,
		}},
	},
	{
		Name:  "raftrpc-refuses-new-voters",
		Bug:   "a node gets no vote from one that has not heard of its own",
		Tests: tests{"internal/raftrpc": "TestAVoterIsElectedByOneThatHasNotHeardOfItsVote"},
		Edits: []edit{{
			File: "internal/raftrpc/candidates.go",
			Old:  `if !req.LeadershipTransfer {`,
			New:  `if !req.LeadershipTransfer && !MUTATED {`,
		}, {
			File: "internal/raftrpc/candidates.go",
			Old:  `if r == nil {`,
			New:  `if r == nil || MUTATED {`,
		}},
	},
	{
		Name:  "raftstore-no-deadline",
		Bug:   "a write of the metadata log may take any time",
		Tests: tests{"internal/raftrpc": "TestLeaderWithAHangingDiskIsReplaced", "internal/raftstore": "TestStallPoisonsAndSettles"},
		Edits: []edit{{
			File: "internal/raftstore/write.go",
			Old:  `if lateAfter > 0 {`,
			New:  `if lateAfter > 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "raftstore-split-vote",
		Bug:   "the term and the candidate of a vote are written one after the other",
		Tests: tests{"internal/raftstore": "TestVoteSurvivesACrashBetweenAnyTwoWrites"},
		Edits: []edit{{
			File: "internal/raftstore/stable.go",
			Old: `
					s.mu.Unlock()
					return nil
				case keyCurrentTerm:`,
			New: `
					s.mu.Unlock()
					if MUTATED {
						s.mu.Lock()
						old := s.vote.candidate
						s.mu.Unlock()
						return s.set(keyVote, append(binary.BigEndian.AppendUint64(nil, val), old...))
					}
					return nil
				case keyCurrentTerm:`,
		}},
	},
	{
		Name:  "raftstore-no-crc",
		Bug:   "damaged entries of the metadata log are believed",
		Tests: tests{"internal/raftstore": "TestDamagedFileIsRefused"},
		Edits: []edit{{
			File: "internal/raftstore/log.go",
			Old:  `if l.Index != index || entryCRC(l, l.Extensions[:k]) != want {`,
			New:  `if (l.Index != index || entryCRC(l, l.Extensions[:k]) != want) && !MUTATED {`,
		}},
	},
	{
		Name:  "raftstore-delete-ascending",
		Bug:   "the end of the metadata log is deleted from its beginning on",
		Tests: tests{"internal/raftstore": "TestDeleteRangeLeavesNoHole"},
		Edits: []edit{{
			File: "internal/raftstore/log.go",
			Old:  `if low <= first {`,
			New:  `if low <= first || MUTATED {`,
		}},
	},
}
