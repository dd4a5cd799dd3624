package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// QuorumInfo is the state of the metadata quorum as its leader sees it.
type QuorumInfo struct {
	Leader int32
	// Term is the Raft term of the leader: Kafka's leader epoch.
	Term uint64
	// HighWatermark is the index up to which the log is committed.
	HighWatermark uint64
	Voters        []QuorumReplica // sorted by node id
	Observers     []QuorumReplica
	// PendingChange describes the change of the voters that is due, and is empty if none is. It is nil if the
	// leader runs a release that does not report it.
	PendingChange *string
	// RackAtRisk names a rack that holds so many voters that its failure would lose the quorum, although the
	// nodes span enough racks to avoid that. It is "" if there is no such rack.
	RackAtRisk string
}

// QuorumReplica is one copy of the metadata log.
type QuorumReplica struct {
	Node      int32
	Directory [16]byte
	// LogEnd is the index after the last entry that the replica is known to have applied; -1
	// if nothing is known.
	LogEnd int64
	// LastFetch is when the replica last sent a heartbeat, LastCaughtUp when it last had every
	// entry that the leader had. Both are wall-clock milliseconds, -1 if not known.
	LastFetch    int64
	LastCaughtUp int64
	// Address is where the replica's Raft port is reached; empty if not known.
	Address string
}

// Quorum returns the state of the replicas of __raft_metadata as the Raft leader sees it. Other nodes forward
// the request to the leader. It retries until ctx is done.
func (c *Cluster) Quorum(ctx context.Context) (QuorumInfo, error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	var last error
	for retries := c.leaderRetries(); ; {
		q, err := c.quorumOnce(ctx)
		if err == nil {
			q.RackAtRisk = c.rackAtRisk()
			return q, nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if retries.pause(ctx, leaderRetry) != nil {
			return QuorumInfo{}, c.outstanding(ctx, last)
		}
	}
}

func (c *Cluster) quorumOnce(ctx context.Context) (QuorumInfo, error) {
	leader, _, leaderCtx := c.leader.get()
	switch leader {
	case NoNode:
		return QuorumInfo{}, errNoLeader
	case c.opts.NodeID:
		return c.quorumLocally(ctx)
	}
	ctx, cancel := untilEither(ctx, leaderCtx)
	defer cancel()
	m, err := clusterv1.NewObserveClient(c.conn(leader)).Quorum(ctx, &clusterv1.QuorumRequest{})
	if err != nil {
		return QuorumInfo{}, err
	}
	return quorumOf(m), nil
}

// quorumLocally serves Quorum on the leader, after a majority has confirmed that this node still leads.
func (c *Cluster) quorumLocally(ctx context.Context) (QuorumInfo, error) {
	term, err := c.ctl.Confirm(ctx)
	if err != nil {
		return QuorumInfo{}, err
	}
	inst := c.member.current.Load()
	if inst == nil {
		return QuorumInfo{}, loop.ErrNotController
	}
	pending := c.pendingVoterChange()
	q := QuorumInfo{Leader: c.opts.NodeID, Term: term, HighWatermark: inst.raft.CommitIndex(), PendingChange: &pending}
	image := inst.Image()
	for _, s := range inst.configuration().Servers {
		node, dir, err := raftrpc.ParseAddress(s.Address)
		if err != nil {
			return QuorumInfo{}, errors.Join(loop.ErrNotController, err)
		}
		r := QuorumReplica{Node: node, Directory: dir, LogEnd: -1, LastFetch: -1, LastCaughtUp: -1}
		if p, ok := c.ctl.Progress(node); ok {
			r.LogEnd, r.LastFetch, r.LastCaughtUp = int64(p.Index)+1, p.HeardMillis, p.CaughtUpMillis
		}
		if r.LogEnd > int64(image.Index()) {
			// Heartbeats report the index of the replica's image, which Raft's own entries, such as
			// configuration changes, do not advance. This replica has the leader's latest image, so count those
			// committed entries as applied too.
			r.LogEnd = max(r.LogEnd, int64(q.HighWatermark)+1)
		}
		if node == c.opts.NodeID {
			now := c.opts.Clock.NowMillis()
			r.LogEnd, r.LastFetch, r.LastCaughtUp = int64(inst.raft.LastIndex())+1, now, now
			r.Address = c.opts.RaftAddr
		} else if addresses, err := c.book.Addresses(node); err == nil {
			r.Address = addresses[0]
		}
		if s.Suffrage == raft.Voter {
			q.Voters = append(q.Voters, r)
		} else {
			q.Observers = append(q.Observers, r)
		}
	}
	byNode := func(a, b QuorumReplica) int { return int(a.Node) - int(b.Node) }
	slices.SortFunc(q.Voters, byNode)
	slices.SortFunc(q.Observers, byNode)
	return q, nil
}

func (q QuorumInfo) message() *clusterv1.QuorumResponse {
	m := &clusterv1.QuorumResponse{Leader: q.Leader, Term: q.Term, HighWatermark: q.HighWatermark, PendingChange: q.PendingChange}
	list := func(replicas []QuorumReplica) (all []*clusterv1.QuorumReplica) {
		for _, r := range replicas {
			all = append(all, &clusterv1.QuorumReplica{
				NodeId: r.Node, DirectoryId: r.Directory[:], LogEnd: r.LogEnd,
				LastFetchMs: r.LastFetch, LastCaughtUpMs: r.LastCaughtUp, RaftAddress: r.Address,
			})
		}
		return all
	}
	m.Voters, m.Observers = list(q.Voters), list(q.Observers)
	return m
}

func quorumOf(m *clusterv1.QuorumResponse) QuorumInfo {
	q := QuorumInfo{Leader: m.GetLeader(), Term: m.GetTerm(), HighWatermark: m.GetHighWatermark(), PendingChange: m.PendingChange}
	list := func(replicas []*clusterv1.QuorumReplica) (all []QuorumReplica) {
		for _, r := range replicas {
			x := QuorumReplica{
				Node: r.GetNodeId(), LogEnd: r.GetLogEnd(), LastFetch: r.GetLastFetchMs(),
				LastCaughtUp: r.GetLastCaughtUpMs(), Address: r.GetRaftAddress(),
			}
			copy(x.Directory[:], r.GetDirectoryId())
			all = append(all, x)
		}
		return all
	}
	q.Voters, q.Observers = list(m.GetVoters()), list(m.GetObservers())
	return q
}
