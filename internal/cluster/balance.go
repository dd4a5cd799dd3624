package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/cluster/voters"
	"github.com/chronik-stream/chronik/internal/controller/balancer"
	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// newBalancer creates this node's partition balancer. c.ctl and c.peers must already be set.
func (c *Cluster) newBalancer() *balancer.Balancer {
	return balancer.New(balancer.Options{
		Controller: c.ctl, Nodes: nodes{c.peers, c}, Auto: c.opts.AutoBalance, CopyRate: c.opts.CopyRate,
		Logger: c.log, Registerer: c.opts.Registerer,
	})
}

// balanceService serves the Balance service on this node.
type balanceService struct {
	clusterv1.UnimplementedBalanceServer
	cluster *Cluster
}

// Status implements clusterv1.BalanceServer.
func (s balanceService) Status(ctx context.Context, _ *clusterv1.BalanceStatusRequest) (*clusterv1.BalanceStatus, error) {
	if _, err := s.cluster.ctl.Confirm(ctx); err != nil { // a deposed controller would report a drain as canceled
		return nil, unavailable(err)
	}
	st, err := s.cluster.balancer.Status(ctx)
	return st, unavailable(err)
}

// Preview implements clusterv1.BalanceServer.
func (s balanceService) Preview(ctx context.Context, change *clusterv1.BalanceChange) (*clusterv1.BalancePlan, error) {
	plan, err := s.cluster.balancer.Preview(ctx, change)
	return plan, unavailable(err)
}

// DiskUsage implements clusterv1.BalanceServer.
func (s balanceService) DiskUsage(_ context.Context, req *clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error) {
	usage, err := s.cluster.opts.DiskUsage(req)
	return usage, unavailable(err)
}

// BalanceStatus returns the states of the nodes and the balancer's progress. It retries until ctx ends, like Submit.
func (c *Cluster) BalanceStatus(ctx context.Context) (*clusterv1.BalanceStatus, error) {
	return callController(ctx, c, func(ctx context.Context, leader int32) (*clusterv1.BalanceStatus, error) {
		if leader == c.opts.NodeID {
			return balanceService{cluster: c}.Status(ctx, nil)
		}
		return clusterv1.NewBalanceClient(c.conn(leader)).Status(ctx, &clusterv1.BalanceStatusRequest{})
	})
}

// PreviewBalance returns the replica moves that change would cause, without applying it. It retries until ctx
// is done, like Submit.
func (c *Cluster) PreviewBalance(ctx context.Context, change *clusterv1.BalanceChange) (*clusterv1.BalancePlan, error) {
	return callController(ctx, c, func(ctx context.Context, leader int32) (*clusterv1.BalancePlan, error) {
		if leader == c.opts.NodeID {
			return balanceService{cluster: c}.Preview(ctx, change)
		}
		return clusterv1.NewBalanceClient(c.conn(leader)).Preview(ctx, change)
	})
}

// callController retries a read-only call until the controller responds or ctx is done.
func callController[T any](ctx context.Context, c *Cluster, call func(ctx context.Context, leader int32) (*T, error)) (*T, error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	last := errNoLeader
	for retries := c.leaderRetries(); ; {
		if leader, _, leaderCtx := c.leader.get(); leader != NoNode {
			attempt, stop := untilEither(ctx, leaderCtx)
			resp, err := call(attempt, leader)
			stop()
			switch {
			case err == nil:
				return resp, nil
			case status.Code(err) == codes.Unimplemented:
				return nil, metadata.Errorf(metadata.CodeUnsupportedVersion,
					"the controller runs an older version without node states; upgrade all nodes, then run 'chronik-server cluster upgrade'")
			case ctx.Err() == nil:
				last = err
			}
		}
		if retries.pause(ctx, leaderRetry) != nil {
			return nil, c.outstanding(ctx, last)
		}
	}
}

// DiskUsage implements balancer.Nodes.
func (n nodes) DiskUsage(ctx context.Context, node int32, req *clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error) {
	if node == n.cluster.opts.NodeID {
		return n.cluster.opts.DiskUsage(req)
	}
	return clusterv1.NewBalanceClient(n.cluster.conn(node)).DiskUsage(ctx, req)
}

// PendingVoterChange implements balancer.Nodes.
func (n nodes) PendingVoterChange() string { return n.cluster.pendingVoterChange() }

// RemoveDeparted implements balancer.Nodes.
func (n nodes) RemoveDeparted(ctx context.Context, empty []int32) error {
	img := n.cluster.ctl.Image()
	if img == nil {
		return loop.ErrNotController
	}
	due := img.RemovedNodes() // an earlier controller may have left unregistered nodes in the Raft configuration
	due = slices.DeleteFunc(due, func(id int32) bool { return serverOf(n.cluster.configuration(), id) == nil })
	for _, id := range append(due, empty...) {
		if err := n.cluster.removeDeparted(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// removeDeparted unregisters a decommissioned node, and then removes it from the Raft configuration. It does
// nothing while the node is still a voter, or while another node is about to be promoted to voter.
// Unregistering comes first because it is the point of no return: until then, an operator can uncordon the
// node. The node learns of its removal with its next heartbeat, and exits.
func (c *Cluster) removeDeparted(ctx context.Context, node int32) error {
	if err := c.admission.enter(ctx); err != nil {
		return err
	}
	defer c.admission.leave()
	img, s := c.ctl.Image(), serverOf(c.configuration(), node)
	switch {
	case img == nil:
		return loop.ErrNotController
	case s != nil && s.Suffrage == raft.Voter:
		return nil
	case c.promotionDue(img): // a dead voter is demoted first, so wait until its successor has been promoted
		return nil
	case img.NodeState(node) != metadata.NodeRemoved:
		response, err := c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_UnregisterBroker{
			UnregisterBroker: &clusterv1.UnregisterBroker{BrokerId: node, Decommissioned: true},
		}})
		if err == nil {
			err = metadata.AnswerError(response)
		}
		if err != nil {
			return err
		}
	}
	if s != nil {
		err := c.changeMembers(ctx, func(r *raft.Raft, timeout time.Duration) raft.IndexFuture { return r.RemoveServer(s.ID, 0, timeout) })
		if err != nil {
			return err
		}
		c.followMembers(c.configuration())
	}
	c.log.Info("removed node from cluster", "node", node)
	return nil
}

// promotionDue reports whether a healthy node is about to become a voter.
func (c *Cluster) promotionDue(img *metadata.Image) bool {
	action := voters.Next(c.candidates(img, c.configuration()), c.voterPolicy(img)).Action
	return action == voters.Promote || action == voters.Await
}
