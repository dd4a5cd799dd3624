package rpc

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/mutanttest"
)

var mutants = []mutanttest.Mutant{
	{"rpc-any-host", "a certificate of any host is that of every node", "TestOnlyNodesAreHeard"},
	{"rpc-any-certificate", "a certificate need not be that of a node, nor of the right authority", "TestOnlyNodesAreHeard"},
}

func TestMutants(t *testing.T) { mutanttest.Run(t, mutants, "-test.timeout=20s") }
