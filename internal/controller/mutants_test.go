package controller

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"controller-keeps-leader-epoch", "a new leader has the epoch of the one before", "TestRandomFailures"},
	{"controller-answers-uncommitted-isr", "a change of an in-sync set is answered that did not fit into the entry", "TestScripts"},
	{"controller-fenced-joins-isr", "a fenced broker enters an in-sync set", "TestNothingCommittedIsLost"},
	{"controller-keeps-unclean-member", "a broker that may have lost records stays in the in-sync sets", "TestNothingCommittedIsLost"},
	{"controller-counts-on-absent", "a broker leads that nobody has heard since the others returned", "TestScripts"},
	{"controller-keeps-absent-leader", "an absent leader keeps its partitions though a member of the in-sync set is back", "TestScripts"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=60s") }
