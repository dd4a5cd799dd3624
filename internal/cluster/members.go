package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The members of a cluster are the servers in its Raft configuration. The first members are the initial voters.
// Other nodes join later (join.go), or return with an empty disk that replaces a lost one.
//
// A member is a pair of node id and data directory, because a node's votes and acknowledgments are on its disk.
// A node with a new disk is therefore a new member, and the old member is removed first. For example:
//   - Node 3 on disk A is demoted to an observer.
//   - Node 3 on disk A is removed.
//   - Node 3 on disk B is added as an observer.
//   - Node 3 on disk B is promoted to a voter, once it has the log.
//
// Each step is one log entry, which is committed before the next is written. If the controller or the new node
// fails in between, the new node repeats its request, and the controller continues from the configuration that
// it finds.
//
// An observer (a Raft non-voter) is not part of any majority. The log that a node with a new disk receives may
// contain older configurations in which the same node id, on the lost disk, is a voter. Raft does not conclude
// that the new member is a voter, because the server ids differ (raftrpc.JoinedID).

// changeMembers changes the Raft configuration while the controller has no entry in flight, and returns when
// the change is committed.
func (c *Cluster) changeMembers(ctx context.Context, change func(*raft.Raft, time.Duration) raft.IndexFuture) error {
	inst := c.member.current.Load()
	if inst == nil {
		return loop.ErrNotController
	}
	return c.ctl.Exclusive(ctx, func() error { return inst.await(change(inst.raft, inst.timeout)) })
}

// serverOf returns the server of a node in a configuration, nil if it has none.
func serverOf(c raft.Configuration, node int32) *raft.Server {
	i := slices.IndexFunc(c.Servers, func(s raft.Server) bool { return raftrpc.IsNode(s.ID, node) })
	if i < 0 {
		return nil
	}
	return &c.Servers[i]
}

// configuration returns the newest Raft configuration that this node knows. It is empty while Raft is not
// running.
func (c *Cluster) configuration() raft.Configuration {
	inst := c.member.current.Load()
	if inst == nil {
		return raft.Configuration{}
	}
	return inst.configuration()
}

// admission is a mutex whose acquisition can be canceled. It serializes membership changes: the holder reads
// the Raft configuration and changes it before releasing the mutex.
type admission chan struct{}

func (a admission) enter(ctx context.Context) error {
	select {
	case a <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a admission) leave() { <-a }

// Join implements clusterv1.ClusterServer. Any member accepts the request, and forwards it to the Raft leader.
func (s service) Join(ctx context.Context, req *clusterv1.JoinRequest) (*clusterv1.JoinResponse, error) {
	if s.cluster.ClusterID() == "" {
		return joinRejection(metadata.CodeNotController, "node %d does not belong to a cluster yet", s.cluster.opts.NodeID), nil
	}
	caller, _ := rpc.CallerFrom(ctx)
	if req.GetForwarded() && serverOf(s.cluster.configuration(), caller.NodeID) == nil || !req.GetForwarded() && caller.NodeID != req.GetNodeId() {
		return nil, status.Errorf(codes.PermissionDenied, "node %d requested to join as node %d", caller.NodeID, req.GetNodeId())
	}
	leader, _, leaderCtx := s.cluster.leader.get()
	switch {
	case leader == s.cluster.opts.NodeID:
		r, err := s.cluster.admit(ctx, req)
		return r, unavailable(err)
	case leader == NoNode, req.GetForwarded():
		return joinRejection(metadata.CodeNotController, "node %d has no known leader for the metadata log", s.cluster.opts.NodeID), nil
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	forwarded := proto.CloneOf(req)
	forwarded.Forwarded = true
	return clusterv1.NewClusterClient(s.cluster.conn(leader)).Join(ctx, forwarded)
}

func joinRejection(code int16, format string, args ...any) *clusterv1.JoinResponse {
	return &clusterv1.JoinResponse{Code: int32(code), Message: fmt.Sprintf(format, args...)}
}

// admit serves a join request on the Raft leader. It adds the node as an observer, after removing any member
// with the same node id and another data directory. The request can be repeated while the node is an observer,
// but is rejected once the node is a voter with this directory.
func (c *Cluster) admit(ctx context.Context, req *clusterv1.JoinRequest) (*clusterv1.JoinResponse, error) {
	if err := c.admission.enter(ctx); err != nil {
		return nil, err
	}
	defer c.admission.leave()
	node := req.GetNodeId()
	var dir metadata.ID
	copy(dir[:], req.GetDirectoryId())
	address := raftrpc.Address(node, dir)
	known := serverOf(c.configuration(), node)
	alive := known != nil && known.Address != address && c.responses(node)
	a, err := c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AdmitNode{AdmitNode: &clusterv1.AdmitNode{Request: req, Alive: alive}}})
	if err != nil || a.GetCode() != 0 {
		return joinRejection(int16(a.GetCode()), "%s", a.GetMessage()), err
	}
	switch {
	case known == nil || known.Suffrage != raft.Voter:
	case known.Address == address:
		return joinRejection(metadata.CodeInvalidRegistration, "node %d is a voter with this data directory, but the directory has lost its "+
			"Raft state; delete it and start the node with --replace-disk", node), nil
	case !req.GetReplaceDisk():
		return joinRejection(metadata.CodeInvalidRegistration, "node %d is a voter with another data directory, and this directory is empty; "+
			"mount its volume or, if the disk is permanently lost, start the node with --replace-disk", node), nil
	}
	for {
		next := nextChange(c.configuration(), node, dir)
		if next == nil {
			break
		}
		if err := c.changeMembers(ctx, next); err != nil {
			return nil, err
		}
		c.followMembers(c.configuration())
		c.book.SetHandshake(node, rpc.Entry{Directory: dir, Address: req.GetRaftAddress()})
	}
	c.log.Info("node joined cluster", "node", node, "directory", rpc.FormatUUID(dir), "address", req.GetRaftAddress())
	return c.welcome(), nil
}

// responses reports whether the member with this node id responds to this leader.
func (c *Cluster) responses(node int32) bool {
	inst := c.member.current.Load()
	return inst != nil && inst.rpc.Responses(node)
}

// nextChange returns the next configuration change toward making node a member with data directory dir. It
// returns nil if the node already is one.
func nextChange(conf raft.Configuration, node int32, dir metadata.ID) func(*raft.Raft, time.Duration) raft.IndexFuture {
	s := serverOf(conf, node)
	switch {
	case s == nil:
		return func(r *raft.Raft, timeout time.Duration) raft.IndexFuture {
			return r.AddNonvoter(raftrpc.JoinedID(node, dir), raftrpc.Address(node, dir), 0, timeout)
		}
	case s.Address == raftrpc.Address(node, dir):
		return nil
	case s.Suffrage == raft.Voter: // demote the old disk first, so that the new disk cannot inherit its vote
		return func(r *raft.Raft, timeout time.Duration) raft.IndexFuture { return r.DemoteVoter(s.ID, 0, timeout) }
	}
	return func(r *raft.Raft, timeout time.Duration) raft.IndexFuture { return r.RemoveServer(s.ID, 0, timeout) }
}

// welcome builds the response to a successful join request.
func (c *Cluster) welcome() *clusterv1.JoinResponse {
	id := c.identity()
	_, term, _ := c.leader.get()
	r := &clusterv1.JoinResponse{ClusterId: id.ClusterID, Founders: encodeInitialVoters(id.InitialVoters), Generation: id.Generation, Term: term, ForkedFrom: id.ForkedFrom}
	for _, s := range c.configuration().Servers {
		node, _ := raftrpc.ParseServerID(s.ID)
		address := c.opts.RaftAddr
		if node != c.opts.NodeID {
			all, err := c.book.Addresses(node)
			if err != nil {
				continue
			}
			address = all[0]
		}
		r.Members = append(r.Members, &clusterv1.PeerAddress{NodeId: node, RaftAddress: address})
	}
	return r
}

// watchPeers keeps the members in the address book up to date and checks this node's contact with the cluster
// (lease.go), until ctx is done. One goroutine does both, because every wakeup costs an idle node CPU time.
func (c *Cluster) watchPeers(ctx context.Context) {
	var last []raft.Server
	for ctx.Err() == nil {
		if conf := c.configuration(); len(conf.Servers) > 0 && !slices.Equal(conf.Servers, last) {
			last = conf.Servers
			c.followMembers(conf)
		}
		wait := c.beatInterval()
		if !c.checkContact(ctx) {
			wait /= 4 // check again sooner, because a leader may be about to be elected
		}
		_ = clock.Sleep(ctx, clock.UntilTick(wait))
	}
}

// followMembers copies the members and their directories from a Raft configuration into the address book.
func (c *Cluster) followMembers(conf raft.Configuration) {
	members := make(map[int32][16]byte)
	for _, s := range conf.Servers {
		if node, dir, err := raftrpc.ParseAddress(s.Address); err == nil {
			members[node] = dir
		}
	}
	c.book.SetMembers(members)
}
