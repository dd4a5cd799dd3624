package cluster

import "github.com/chronik-stream/chronik/internal/problem"

// Problems implements problem.Source. Only the controller reports any.
func (c *Cluster) Problems() (problems []problem.Problem) {
	problems = c.awaitedBrokers()
	if change := c.pendingVoterChange(); change != "" {
		problems = append(problems, problem.VoterChange(change))
	}
	return append(problems, c.balancer.Problems()...)
}
