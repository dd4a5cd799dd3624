package metadata

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"metadata-snapshot-forgets-partition-epoch", "a snapshot has no partition epochs", "TestSnapshotKeepsEverything"},
	{"metadata-apply-iterates-map", "what a change makes depends on the order of a map", "TestReplay"},
	{"metadata-published-acls-change", "a change of an ACL also changes earlier images", "TestReplay"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=60s") }
