package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The members of a cluster are the servers of its Raft configuration. It begins with the founders; other nodes join later (join.go), or return with an
// empty disk in the place of a lost one.
//
// A member is a pair of node id and data directory, because what a node has voted and acknowledged is on its disk. So a node with another disk is another
// member. The old one leaves before the new one comes:
//
//	node 3 on disk A votes -> has no vote -> is no member -> node 3 on disk B follows -> votes, when it has the log
//
// Each arrow is one entry of the log, which a majority has before the next one is made. Whoever ends in between, the controller or the new node, the new
// node asks again, and the next controller goes on from the configuration that it finds. A node that follows counts for no majority. In the log that it gets,
// it may find older configurations in which its lost disk votes. Raft does not take that for its own vote, because the names differ (raftrpc.JoinedID).

// changeMembers has raft change its configuration between two entries of the controller, and returns when the
// change is committed.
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

// configuration returns the newest Raft configuration that this node knows; it has no servers while there is none.
func (c *Cluster) configuration() raft.Configuration {
	inst := c.member.current.Load()
	if inst == nil {
		return raft.Configuration{}
	}
	return inst.configuration()
}

// admission holds a token while somebody reads the members and changes them.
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

// Join is answered by the Raft leader, whoever was asked.
func (s service) Join(ctx context.Context, req *clusterv1.JoinRequest) (*clusterv1.JoinResponse, error) {
	if s.c.ClusterID() == "" {
		return joinRefusal(metadata.CodeNotController, "node %d does not belong to a cluster yet", s.c.o.NodeID), nil
	}
	caller, _ := rpc.CallerFrom(ctx)
	if req.GetForwarded() && serverOf(s.c.configuration(), caller.NodeID) == nil || !req.GetForwarded() && caller.NodeID != req.GetNodeId() {
		return nil, status.Errorf(codes.PermissionDenied, "node %d requested to join as node %d", caller.NodeID, req.GetNodeId())
	}
	leader, _, leaderCtx := s.c.leader.get()
	switch {
	case leader == s.c.o.NodeID:
		r, err := s.c.admit(ctx, req)
		return r, unavailable(err)
	case leader == NoNode, req.GetForwarded():
		return joinRefusal(metadata.CodeNotController, "node %d has no known leader for the metadata log", s.c.o.NodeID), nil
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	forwarded := &clusterv1.JoinRequest{
		NodeId: req.GetNodeId(), DirectoryId: req.GetDirectoryId(), RaftAddress: req.GetRaftAddress(), Features: req.GetFeatures(),
		ReplaceDisk: req.GetReplaceDisk(), Roles: req.GetRoles(), Kafka: req.GetKafka(), Forwarded: true,
	}
	return clusterv1.NewClusterClient(s.c.conn(leader)).Join(ctx, forwarded)
}

func joinRefusal(code int16, format string, args ...any) *clusterv1.JoinResponse {
	return &clusterv1.JoinResponse{Code: int32(code), Message: fmt.Sprintf(format, args...)}
}

// admit makes a node a member that follows. It may be called again for the same node.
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
	alive := known != nil && known.Address != address && c.answers(node)
	a, err := c.ctl.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AdmitNode{AdmitNode: &clusterv1.AdmitNode{Request: req, Alive: alive}}})
	if err != nil || a.GetCode() != 0 {
		return joinRefusal(int16(a.GetCode()), "%s", a.GetMessage()), err
	}
	switch {
	case known == nil || known.Suffrage != raft.Voter:
	case known.Address == address:
		return joinRefusal(metadata.CodeInvalidRegistration, "node %d is a voter with this data directory, but the directory has lost its "+
			"Raft state; delete it and start the node with --replace-disk", node), nil
	case !req.GetReplaceDisk():
		return joinRefusal(metadata.CodeInvalidRegistration, "node %d is a voter with another data directory, and this directory is empty; "+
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

// answers reports whether the node that stands in the Raft configuration under an id answers this leader.
func (c *Cluster) answers(node int32) bool {
	inst := c.member.current.Load()
	return inst != nil && inst.rpc.Answers(node)
}

// nextChange returns the next change on the way to a node that follows on a data directory, nil if it does.
func nextChange(conf raft.Configuration, node int32, dir metadata.ID) func(*raft.Raft, time.Duration) raft.IndexFuture {
	s := serverOf(conf, node)
	switch {
	case s == nil:
		return func(r *raft.Raft, timeout time.Duration) raft.IndexFuture {
			return r.AddNonvoter(raftrpc.JoinedID(node, dir), raftrpc.Address(node, dir), 0, timeout)
		}
	case s.Address == raftrpc.Address(node, dir):
		return nil
	case s.Suffrage == raft.Voter: // AddNonvoter would give its vote to the new disk
		return func(r *raft.Raft, timeout time.Duration) raft.IndexFuture { return r.DemoteVoter(s.ID, 0, timeout) }
	}
	return func(r *raft.Raft, timeout time.Duration) raft.IndexFuture { return r.RemoveServer(s.ID, 0, timeout) }
}

// welcome tells a new member what it has to know.
func (c *Cluster) welcome() *clusterv1.JoinResponse {
	id := c.identity()
	_, term, _ := c.leader.get()
	r := &clusterv1.JoinResponse{ClusterId: id.ClusterID, Founders: founderMessages(id.Founders), Generation: id.Generation, Term: term, ForkedFrom: id.ForkedFrom}
	for _, s := range c.configuration().Servers {
		node, _ := raftrpc.ParseServerID(s.ID)
		address := c.o.RaftAddr
		if node != c.o.NodeID {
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

// watchPeers keeps the address book up to date with the members, and notes when this node was in touch with them last, until ctx ends. One goroutine does
// both, because an idle node pays for how often it wakes up.
func (c *Cluster) watchPeers(ctx context.Context) {
	var last []raft.Server
	for ctx.Err() == nil {
		if conf := c.configuration(); len(conf.Servers) > 0 && !slices.Equal(conf.Servers, last) {
			last = conf.Servers
			c.followMembers(conf)
		}
		wait := c.o.Timing.Beat
		if !c.noteTouch(ctx) {
			wait /= 4 // perhaps a leader is being elected
		}
		_ = clock.Sleep(ctx, clock.UntilTick(wait))
	}
}

// followMembers takes the directories of the members from a Raft configuration.
func (c *Cluster) followMembers(conf raft.Configuration) {
	members := make(map[int32][16]byte)
	for _, s := range conf.Servers {
		if node, dir, err := raftrpc.ParseAddress(s.Address); err == nil {
			members[node] = dir
		}
	}
	c.book.SetMembers(members)
}
