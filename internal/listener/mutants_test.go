package listener

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"listener-no-order", "responses overtake each other", "TestResponsesKeepTheOrderOfRequests"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s", "-test.count=5") }
