package cluster

import "github.com/chronik-stream/chronik/internal/platform/problem"

// Problems implements problem.Source. Any node may report the problems of its Seeders. Only the controller
// reports a pending voter change and the balancer's problems.
func (c *Cluster) Problems() (problems []problem.Problem) {
	for _, seeder := range c.opts.Seeders {
		problems = append(problems, seeder.Problems(c.Image(), c.ctl.Image())...)
	}
	if change := c.pendingVoterChange(); change != "" {
		problems = append(problems, problem.VoterChange(change))
	}
	problems = append(problems, c.olderCopyProblems()...)
	return append(problems, c.balancer.Problems()...)
}
