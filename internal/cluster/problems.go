package cluster

import "github.com/chronik-stream/chronik/internal/platform/problem"

// Problems implements problem.Source. Only the controller reports problems, except for those of a Seeder.
func (c *Cluster) Problems() (problems []problem.Problem) {
	for _, seeder := range c.opts.Seeders {
		problems = append(problems, seeder.Problems(c.Image(), c.ctl.Image())...)
	}
	if change := c.pendingVoterChange(); change != "" {
		problems = append(problems, problem.VoterChange(change))
	}
	return append(problems, c.balancer.Problems()...)
}
