package cluster

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"cluster-no-term-fence", "an entry is applied that was decided in an earlier term", "TestFSMDropsWhatWasDecidedInAnotherTerm"},
	{"cluster-no-window", "a node has more commands under way than answers are remembered", "TestSequencesKeepAWindow"},
	{"cluster-image-goes-back", "an older image replaces a newer one", "TestImagesNeverGoBack"},
	{"cluster-pause-fences", "a controller that stood still fences the brokers that it could not hear", "TestSessionWatch"},
	{"cluster-no-grace", "most brokers are fenced at once, though the fault may be with the controller's network", "TestSessionWatch"},
	{"raftrpc-fixed-timeouts", "timeouts do not follow the lateness of messages", "TestABusyMachineIsNoFailure"},
	{"raftrpc-unconfirmed-leader", "a leader answers by what it has, although another one may have taken over", "TestADeposedLeaderAnswersNothing"},
	{"cluster-wiped-disk-votes", "a node with an empty disk votes as the one that it was before", "TestWipedFounderHasNoVote|TestBootstrapDecision"},
	{"cluster-new-request-id", "the retry of a command has another id", "TestRetryGetsTheSameTopicID"},
	{"cluster-two-registrations-at-once", "an entry registers a broker and has another command that needs its epoch", "TestRegistrationsShareAnEntryWithNobodyElse"},
	{"cluster-answers-before-its-image", "a node answers a command before its own image has the effect", "TestAnyNodeTakesCommandsAndReadsItsWrites"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=60s", "-test.count=3") }
