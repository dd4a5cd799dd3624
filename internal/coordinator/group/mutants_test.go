package group

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"group-commit-in-any-generation", "a member of an earlier generation commits offsets", "TestDialogues"},
	{"group-active-offsets-expire", "offsets of a group with members expire", "TestDialogues"},
	{"group-generation-not-written", "the generation of a group is not in its log", "TestDialogues"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s") }
