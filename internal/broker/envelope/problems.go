package envelope

import (
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// listProblems returns a node's problems. One that the client may not see is anonymized and not omitted, so that
// the cluster does not appear healthy.
func (s *Server) listProblems(c *call, req *adminv1.Request) (*adminv1.Response, error) {
	problems, err := s.requestedProblems(c, req.GetListProblems())
	if err != nil {
		return nil, err
	}
	hidden := func(on acl.ResourceType, name string) bool {
		return name != "" && !c.Allowed(acl.Describe, on, name)
	}
	list := &adminv1.ListProblemsResponse{Recovered: s.Image().Generation() > 1}
	if req.GetListProblems().NodeId == nil && s.SlowDirectories != nil {
		for _, path := range s.SlowDirectories() {
			list.SlowDirectories = append(list.SlowDirectories, []byte(path))
		}
	}
	if req.GetListProblems().NodeId == nil && s.UniformSettings != nil {
		list.UniformSettings = s.UniformSettings()
	}
	for _, p := range problems {
		if hidden(acl.Topic, p.Topic) || hidden(acl.Group, p.Group) {
			p = problem.Problem{Kind: p.Kind, Warning: p.Warning, Message: "the health check \"" + string(p.Kind) +
				"\" reports a topic or group on which you lack DESCRIBE permission"}
		}
		list.Problems = append(list.Problems, wire.EncodeProblem(p))
	}
	return &adminv1.Response{Result: &adminv1.Response_ListProblems{ListProblems: list}}, nil
}

func (s *Server) requestedProblems(c *call, req *adminv1.ListProblemsRequest) ([]problem.Problem, error) {
	if req.NodeId == nil {
		return append(s.hiddenPartitionProblems(c), s.Problems()...), nil
	}
	defer c.Awaited(time.Now())
	return s.ProblemsOf(c.ctx, req.GetNodeId())
}
