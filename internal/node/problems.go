package node

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// problems returns what this node's components report, for /healthz and "cluster status".
func (n *Node) problems() (all []problem.Problem) {
	for _, c := range n.life.components {
		if c.problems != nil {
			all = append(all, c.problems()...)
		}
	}
	return all
}

// problemChecks returns a health check for each kind of problem.
func (n *Node) problemChecks() (checks []adminhttp.Check) {
	for _, kind := range problem.Kinds() {
		checks = append(checks, adminhttp.Check{Name: string(kind), Run: func(context.Context) error {
			ofKind := slices.DeleteFunc(n.problems(), func(p problem.Problem) bool { return p.Kind != kind })
			if failures, _ := problem.Summarize(ofKind); len(failures) > 0 {
				return errors.New(strings.Join(failures, "; "))
			}
			return nil
		}})
	}
	return checks
}
