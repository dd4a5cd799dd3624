package cluster

import "github.com/chronik-stream/chronik/internal/problem"

// Problems implements problem.Source. Except for a stale import, only the controller reports any.
func (c *Cluster) Problems() (problems []problem.Problem) {
	problems = append(c.rejectedCallers(), c.awaitedBrokers()...)
	if change := c.pendingVoterChange(); change != "" {
		problems = append(problems, problem.VoterChange(change))
	}
	return append(problems, c.balancer.Problems()...)
}
