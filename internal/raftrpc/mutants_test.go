package raftrpc

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"raftrpc-no-gate", "heartbeats wait for a follower's disk", "TestGateKeepsTheLeaderWhileFollowersDisksStall"},
	{"raftrpc-no-conflict-check", "a log that conflicts with the end of a snapshot is kept", "TestConflictAtTheEndOfASnapshot"},
	{"raftrpc-timeoutnow-from-anybody", "any node can make another one stand for election", "TestTimeoutNowIsTakenFromTheLeaderByAVoterAlone"},
	{"raftrpc-deliver-failed-future", "a request that has failed counts as answered", "TestPipelineNeverDeliversAFailure"},
	{"raftrpc-no-slot-limit", "a leader waits for a follower that takes nothing, for ever", "TestPipelineGivesUpAStalledFollower"},
	{"raftrpc-no-trim", "a message may have any number of bytes of entries", "TestEntriesAreCutToTheLimit"},
	{"raftrpc-unbounded-commit", "a follower commits entries that the leader has not compared", "TestNothingIsCommittedThatWasNotCompared"},
	{"raftrpc-refuses-new-voters", "a node gets no vote from one that has not heard of its own", "TestAVoterIsElectedByOneThatHasNotHeardOfItsVote"},
	{"raftstore-no-deadline", "a write of the metadata log may take any time", "TestLeaderWithAHangingDiskIsReplaced"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s") }
