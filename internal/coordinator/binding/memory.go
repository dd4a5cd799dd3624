package binding

import (
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// A coordinator at its memory limit returns retriable errors, so its clients only appear to hang.

// rejectedFor is how long a rejected transactional request is reported. Producers retry more often.
const rejectedFor = time.Minute

// Problems implements problem.Source.
func (g *Groups) Problems() []problem.Problem {
	problems := g.Coordinator.Problems()
	members, offsets := g.account.Rejecting(time.Now())
	if members {
		problems = append(problems, memoryWarning(g.o.NodeID, "group members", "subscribe to fewer topics"))
	}
	if offsets {
		problems = append(problems, memoryWarning(g.o.NodeID, "committed offsets", "delete unused groups"))
	}
	return problems
}

// Problems implements problem.Source.
func (t *Transactions) Problems() []problem.Problem {
	problems := t.Coordinator.Problems()
	if last := t.rejected.Load(); last != nil && time.Since(*last) < rejectedFor {
		problems = append(problems, memoryWarning(t.o.NodeID, "transactional IDs", "use fewer of them"))
	}
	return problems
}

func memoryWarning(node int32, state, remedy string) problem.Problem {
	return problem.Problem{
		Kind: problem.Memory, Warning: true,
		Message: fmt.Sprintf("node %d has rejected requests because it has no memory for more %s; raise memory.limit, or %s", node, state, remedy),
	}
}
