package envelope

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/acl"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// describeHidden reports what the client may not describe. It reveals no names.
func (s *Server) describeHidden(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	hidden := &adminv1.DescribeHiddenResponse{}
	for t := range s.Image().Topics() {
		if !c.Allowed(acl.Describe, acl.Topic, t.Name) {
			hidden.Topics++
		}
	}
	hidden.Groups = slices.DeleteFunc(req.GetDescribeHidden().GetGroups(), func(name []byte) bool {
		return c.Allowed(acl.Describe, acl.Group, string(name))
	})
	return &adminv1.Response{Result: &adminv1.Response_DescribeHidden{DescribeHidden: hidden}}, nil
}

// hiddenPartitionProblems reports the unhealthy partitions that the client's Metadata responses omit. The messages have no
// counts, so that those of all nodes are equal.
func (s *Server) hiddenPartitionProblems(c *call) (problems []problem.Problem) {
	report := func(state string, applies func(*metadata.Partition) bool) {
		for t := range s.Image().Topics() {
			if slices.ContainsFunc(t.Partitions, applies) && !c.Allowed(acl.Describe, acl.Topic, t.Name) {
				problems = append(problems, problem.Problem{Message: "partitions " + state + " in topics on which you lack DESCRIBE permission"})
				return
			}
		}
	}
	report("have no leader", func(p *metadata.Partition) bool { return p.Leader < 0 })
	report("are under-replicated", func(p *metadata.Partition) bool { return p.Leader >= 0 && len(p.ISR) < len(p.Replicas)-len(p.Adding) })
	return problems
}
