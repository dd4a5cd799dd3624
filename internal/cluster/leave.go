package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Unregister removes a dead node without replicas from the cluster. It retries until ctx is done, like Submit.
// A rejection is reported in response, not in err. tried is true if an earlier attempt failed with an unknown
// outcome. That attempt may have removed the node, which would explain a rejection of the retry.
func (c *Cluster) Unregister(ctx context.Context, node int32) (response *clusterv1.Answer, tried bool, err error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	var last error
	for retries := c.leaderRetries(); ; {
		a, err := c.unregisterOnce(ctx, node)
		if err == nil {
			c.catchUp(ctx, a.GetIndex())
			return a, tried, nil
		}
		tried = tried || !errors.Is(err, errNoLeader)
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if retries.pause(ctx, leaderRetry) != nil {
			return nil, tried, c.outstanding(ctx, last)
		}
	}
}

func (c *Cluster) unregisterOnce(ctx context.Context, node int32) (*clusterv1.Answer, error) {
	leader, _, leaderCtx := c.leader.get()
	switch leader {
	case NoNode:
		return nil, errNoLeader
	case c.opts.NodeID:
		return c.expel(ctx, node)
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	return clusterv1.NewClusterClient(c.conn(leader)).Leave(ctx, &clusterv1.LeaveRequest{NodeId: node})
}

// Leave implements clusterv1.ClusterServer. Only the Raft leader can serve it.
func (s service) Leave(ctx context.Context, req *clusterv1.LeaveRequest) (*clusterv1.Answer, error) {
	a, err := s.cluster.expel(ctx, req.GetNodeId())
	return a, unavailable(err)
}

// expel removes a node, first from the Raft configuration and then from the registered brokers. If this
// controller fails in between, the command can be repeated.
//
// The node must be dead. But if one of two voters is dead, the other has no quorum to remove it, so such a
// voter is demoted first, while it is still running.
func (c *Cluster) expel(ctx context.Context, node int32) (*clusterv1.Answer, error) {
	if err := c.admission.enter(ctx); err != nil {
		return nil, err
	}
	defer c.admission.leave()
	img := c.ctl.Image()
	if img == nil {
		return nil, loop.ErrNotController
	}
	if img.Replicates() && c.respondsSoon(ctx, node) {
		if a, err := c.demoteBeforeRemoval(ctx, img, node); a != nil || err != nil {
			return a, err
		}
		if img.Broker(node) == nil {
			return rejection("node %d is still running; stop it first", node), nil
		}
	}
	unregister := func(validate bool) (*clusterv1.Answer, error) {
		return c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_UnregisterBroker{
			UnregisterBroker: &clusterv1.UnregisterBroker{BrokerId: node, ValidateOnly: validate},
		}})
	}
	s := serverOf(c.configuration(), node)
	a, err := unregister(true)
	neverServed := int16(a.GetCode()) == metadata.CodeBrokerIDNotRegistered && s != nil // it joined but never registered
	if err != nil || a.GetCode() != 0 && !neverServed {
		return a, err
	}
	if s != nil {
		err := c.changeMembers(ctx, func(r *raft.Raft, timeout time.Duration) raft.IndexFuture { return r.RemoveServer(s.ID, 0, timeout) })
		if err != nil {
			return nil, err
		}
		c.followMembers(c.configuration())
	}
	if neverServed {
		a = &clusterv1.Answer{}
	} else if err := c.fenceRemoved(ctx, node); err != nil {
		return nil, err
	} else if a, err = unregister(false); err != nil || a.GetCode() != 0 {
		return a, err
	}
	c.leaving.Delete(node) // allow the node to become a voter if it joins again
	c.log.Info("removed node from cluster", "node", node)
	return a, nil
}

// fenceRemoved fences a broker that is no longer a Raft member. The broker may have returned between the
// liveness check and its removal. After the removal it can neither register nor be unfenced.
func (c *Cluster) fenceRemoved(ctx context.Context, node int32) error {
	img := c.ctl.Image()
	if img == nil {
		return loop.ErrNotController
	}
	b := img.Broker(node)
	if b == nil || b.Fenced {
		return nil
	}
	_, err := c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_FenceBroker{
		FenceBroker: &clusterv1.FenceBroker{BrokerId: node, BrokerEpoch: b.Epoch},
	}})
	return err
}

func rejection(format string, args ...any) *clusterv1.Answer {
	return &clusterv1.Answer{Code: int32(metadata.CodeInvalidRequest), Message: fmt.Sprintf(format, args...)}
}

// demoteBeforeRemoval demotes a live node that is the only voter or one of two, and returns a rejection that
// asks the operator to stop it. If the node cannot be demoted or stopped safely, the rejection explains why. It
// returns nil for a node that can be stopped without a demotion.
func (c *Cluster) demoteBeforeRemoval(ctx context.Context, img *metadata.Image, node int32) (*clusterv1.Answer, error) {
	conf := c.configuration()
	voters := otherVoters(conf, NoNode)
	if !slices.Contains(voters, node) {
		return nil, nil
	}
	if dead := slices.DeleteFunc(otherVoters(conf, node), func(id int32) bool { return c.respondsSoon(ctx, id) }); len(dead) > 0 && len(voters)-1-len(dead) <= len(voters)/2 {
		return rejection("node %d is needed for a quorum because these voters are down: %v; unregister them first", node, dead), nil
	}
	if len(voters) > 2 {
		return nil, nil
	}
	single := 0
	for _, p := range img.BrokerPartitions(node, metadata.RoleReplica) {
		if len(p.Replicas) == 1 {
			single++
		}
	}
	if single > 0 {
		return rejection("node %d has the only replica of %d partitions; reassign them first with 'chronik-server partition move --all --from %d'", node, single, node), nil
	}
	if len(voters) == 1 {
		heir := c.heir(img, conf)
		if heir == nil {
			return rejection("node %d is the only voter, and no other node is ready to replace it; add a node and wait until it is ready", node), nil
		}
		if err := c.promote(ctx, heir); err != nil {
			return nil, err
		}
	}
	if node == c.opts.NodeID {
		c.member.handOver() // a leader does not demote itself; the caller retries with the next leader
		return nil, loop.ErrNotController
	}
	if err := c.demote(ctx, serverOf(conf, node)); err != nil {
		return nil, err
	}
	c.leaving.Store(node, time.Now())
	a := rejection("node %d is still running but is no longer a voter; stop it and repeat this command", node)
	a.VoteTaken = true
	return a, nil
}

// heir returns a healthy observer with the controller role, which can replace the only voter. It returns nil if
// there is none.
func (c *Cluster) heir(img *metadata.Image, conf raft.Configuration) *raft.Server {
	for _, n := range c.candidates(img, conf) {
		if !n.Voter && n.Healthy && img.Broker(n.ID) != nil && img.Broker(n.ID).Roles != metadata.BrokerOnly {
			return serverOf(conf, n.ID)
		}
	}
	return nil
}

// respondsSoon reports whether a node responds to this leader within a second. It waits because this node may
// have been elected so recently that no node has responded yet.
func (c *Cluster) respondsSoon(ctx context.Context, node int32) bool {
	alive := func() bool { return node == c.opts.NodeID || c.responses(node) }
	for end := time.Now().Add(time.Second); time.Now().Before(end) && !alive(); {
		if clock.Sleep(ctx, standPoll) != nil {
			break
		}
	}
	return alive()
}

// removed reports whether the sender of a Hello is no longer a member of this cluster. If the sender's node id
// now belongs to a member with another data directory, replacedBy is that directory's id. Only the active
// controller is sure to know the current members, so other nodes return false.
func (c *Cluster) removed(h *clusterv1.Hello) (removed bool, replacedBy []byte) {
	if c.ctl.Image() == nil || h.GetState() != clusterv1.NodeState_NODE_STATE_MEMBER || h.GetClusterId() != c.networkID() {
		return false, nil
	}
	s := serverOf(c.configuration(), h.GetNodeId())
	if s == nil {
		return true, nil
	}
	_, dir, err := raftrpc.ParseAddress(s.Address)
	if err != nil || bytes.Equal(dir[:], h.GetDirectoryId()) {
		return false, nil
	}
	return true, dir[:]
}

// removedTwice is how many responses must report that this node was removed before it exits. One is not enough,
// because a deposed leader may not know of a new member.
const removedTwice = 2

// errRemoved returns the error with which a removed node exits. cluster is the address of a member. replacedBy,
// if set, is the id of the data directory that has replaced this one.
func (c *Cluster) errRemoved(cluster string, replacedBy []byte) error {
	if len(replacedBy) == len(c.opts.DirectoryID) {
		return fatalf(ReasonUnwanted, "the disk of node %d was replaced: in cluster %s the node now has data directory %s, so this "+
			"directory, %s, is obsolete; delete it, and do not start the node here again", c.opts.NodeID, c.ClusterID(), rpc.FormatUUID([16]byte(replacedBy)), rpc.FormatUUID(c.opts.DirectoryID))
	}
	return fatalf(ReasonUnwanted, "node %d was removed from cluster %s, so its data directory is obsolete; "+
		"to add the node again, empty all its data directories and start it with --join %s; otherwise do not start it", c.opts.NodeID, c.ClusterID(), cluster)
}
