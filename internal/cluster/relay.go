package cluster

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcmd "google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// relayTimeout bounds the call that ProblemsOf makes to another node. It is short because the later requests of
// the client that asked for the problems wait behind that call.
const relayTimeout = time.Second

// ProblemsOf returns the problems that a node detects. Releases up to 0.3.0 report none.
func (c *Cluster) ProblemsOf(ctx context.Context, node int32) (problems []problem.Problem, err error) {
	if node == c.opts.NodeID {
		return c.nodeProblems(), nil
	}
	if c.Image().Broker(node) == nil {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "node %d is not registered", node)
	}
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	var header grpcmd.MD
	resp, err := adminv1.NewRelayClient(c.conn(node)).ListProblems(ctx, &adminv1.ListProblemsRequest{}, grpc.Header(&header))
	// A node rejects an unknown service with UNAVAILABLE. Unlike a failed connection, that response has a header.
	if unsupported := status.Code(err) == codes.Unavailable && len(header) > 0; err != nil && !unsupported {
		return nil, metadata.Errorf(metadata.CodeRequestTimedOut, "node %d cannot reach the Raft port of node %d: %s",
			c.opts.NodeID, node, status.Convert(err).Message())
	}
	for _, p := range resp.GetProblems() {
		problems = append(problems, wire.DecodeProblem(p))
	}
	return problems, nil
}

func (c *Cluster) nodeProblems() []problem.Problem {
	if c.opts.Problems == nil {
		return nil
	}
	return c.opts.Problems()
}

// relayService serves ProblemsOf for other nodes.
type relayService struct {
	adminv1.UnimplementedRelayServer
	cluster *Cluster
}

// ListProblems implements adminv1.RelayServer.
func (s relayService) ListProblems(context.Context, *adminv1.ListProblemsRequest) (*adminv1.ListProblemsResponse, error) {
	resp := &adminv1.ListProblemsResponse{}
	for _, p := range s.cluster.nodeProblems() {
		resp.Problems = append(resp.Problems, wire.EncodeProblem(p))
	}
	return resp, nil
}
