package coordinator

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"coordinator-answers-before-commit", "a coordinator answers before its record is committed", "TestReplyWaitsForTheHighWatermark"},
	{"coordinator-answers-unloaded", "a coordinator answers without what its log has", "TestUnloadAndNewerEpochs|TestWhileItLoadsTheShardSaysSo"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s") }
