package cluster

import "github.com/chronik-stream/chronik/internal/problem"

// Problems implements problem.Source. Only the controller reports problems, except for a stale import.
func (c *Cluster) Problems() (problems []problem.Problem) {
	problems = append(c.rejectedCallers(), c.awaitedBrokers()...)
	if change := c.pendingVoterChange(); change != "" {
		problems = append(problems, problem.VoterChange(change))
	}
	return append(problems, c.balancer.Problems()...)
}
