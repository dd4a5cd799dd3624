package broker

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"replica-ack-before-flush", "records count as written before they are flushed", "TestAcksWaitForTheFlush"},
	{"broker-duplicate-acked-at-once", "the retry of a batch is acknowledged before the batch is", "TestDuplicateWaitsForTheFlush"},
	{"broker-session-no-rotation", "a fetch session reads its partitions always in the same order", "TestSessionsStarveNobody"},
	{"broker-rights-outlive-acls", "a client that has written to a topic may do so for ever", "TestRevokedRights"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s", "-test.count=5") }
