package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// pollEvery is how often an initial voter repeats its handshake with another; handshakeTimeout bounds one
	// handshake.
	pollEvery        = 20 * time.Millisecond
	handshakeTimeout = 500 * time.Millisecond
	// lateVoterWait is how long the first election waits for the remaining voters once a majority is ready, so
	// that they can take part too. It is well below the timeout after which another voter would campaign.
	lateVoterWait = 100 * time.Millisecond
)

// bootstrapCluster makes this node a member of a new cluster. It writes the bootstrap entry to the log before
// it saves the cluster id; bootstrap.go explains why that order matters.
func (c *Cluster) bootstrapCluster(initialVoters []metadata.InitialVoter) error {
	entry := &raft.Log{Index: 1, Term: 0, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configurationOf(initialVoters))}
	if err := c.member.stores.Log.StoreLog(entry); err != nil {
		return fatalf(ReasonStorage, "write the bootstrap entry: %w", err)
	}
	return c.saveIdentity(initialVoters)
}

// saveIdentity stores the cluster id and the initial voters in the data directory.
func (c *Cluster) saveIdentity(initialVoters []metadata.InitialVoter) error {
	id := Identity{ClusterID: cmp.Or(c.opts.ClusterID, clusterID(initialVoters)), InitialVoters: initialVoters, Generation: 1}
	if err := c.opts.SaveIdentity(id); err != nil {
		return fatalf(ReasonStorage, "store the cluster id: %w", err)
	}
	c.setIdentity(id)
	level := slog.LevelInfo
	if len(initialVoters) == 1 {
		level = slog.LevelDebug // part of the normal first start of a single node
	}
	c.log.Log(context.Background(), level, "bootstrapped cluster", "node", c.opts.NodeID, "cluster_id", id.ClusterID, "initial_voters", idList(initialVoterIDs(initialVoters)))
	if len(configurationOf(initialVoters).Servers) == 2 {
		c.log.Warn("a two-node cluster tolerates no failure; losing either node stops all metadata changes")
	}
	return nil
}

// resumeBootstrap reads the initial voters from the bootstrap entry of a node that stopped before it saved its
// identity. Such a node has never been a leader or a follower, because Raft starts later.
func (c *Cluster) resumeBootstrap() error {
	var entry raft.Log
	if err := c.member.stores.Log.GetLog(1, &entry); err != nil || entry.Type != raft.LogConfiguration || entry.Term != 0 {
		return fatalf(ReasonNotMember, "the data directory has a metadata log but no cluster id, and the log does not start with a bootstrap "+
			"entry: meta.properties was lost, or the log was copied from elsewhere; restore the whole directory (%v)", err)
	}
	initialVoters, err := initialVotersOf(raft.DecodeConfiguration(entry.Data))
	if err != nil {
		return fatalf(ReasonStorage, "invalid bootstrap entry in the metadata log: %w", err)
	}
	if !slices.Contains(initialVoters, metadata.InitialVoter{Node: c.opts.NodeID, Directory: c.opts.DirectoryID}) {
		return fatalf(ReasonNotMember, "the metadata log in this directory belongs to another node: its initial voters are %s, and node %d "+
			"with directory %s is not one of them",
			idList(initialVoterIDs(initialVoters)), c.opts.NodeID, rpc.FormatUUID(c.opts.DirectoryID))
	}
	return c.saveIdentity(initialVoters)
}

// campaignImmediately starts an election without waiting for the election timeout, in the two cases where no other
// node would campaign: this node is the only voter, or it has the lowest id in a cluster that has no term yet
// and a majority has bootstrapped. The first election is then neither delayed nor split.
func (c *Cluster) campaignImmediately(inst *instance) {
	conf := inst.configuration()
	untouched := func() bool {
		leader, _ := inst.raft.LeaderWithID()
		return leader == "" && inst.raft.State() == raft.Follower
	}
	switch {
	case onlyVoter(conf, c.opts.NodeID):
	case inst.raft.CurrentTerm() > 0 || conf.Servers[0].ID != raftrpc.ServerID(c.opts.NodeID) || !c.majorityBootstrapped(inst, conf):
		return
	default:
		quiet := untouched
		untouched = func() bool { return quiet() && inst.raft.CurrentTerm() == 0 }
	}
	if err := inst.rpc.Campaign(inst.ctx, raftrpc.CauseBootstrap, untouched); err != nil && inst.ctx.Err() == nil {
		c.log.Debug("cannot start election immediately; waiting for the election timeout", "error", err)
	}
}

// majorityBootstrapped waits until all voters have bootstrapped, or until a majority has and lateVoterWait has
// passed. It returns false if a term starts in the meantime.
func (c *Cluster) majorityBootstrapped(inst *instance, conf raft.Configuration) bool {
	id := c.networkID()
	var enough time.Time // when a majority was first seen to be ready
	for inst.ctx.Err() == nil && inst.raft.CurrentTerm() == 0 {
		voters, ready := 0, 0
		for _, s := range conf.Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			voters++
			node, err := raftrpc.ParseServerID(s.ID)
			if err != nil {
				continue
			}
			if node == c.opts.NodeID {
				ready++
				continue
			}
			h, err := c.handshake(inst.ctx, node)
			if err == nil && h.GetState() == clusterv1.NodeState_NODE_STATE_MEMBER && h.GetClusterId() == id && !h.GetStarting() {
				ready++
			}
		}
		if ready > voters/2 && enough.IsZero() {
			enough = time.Now()
		}
		if ready == voters || !enough.IsZero() && time.Since(enough) >= min(lateVoterWait, c.opts.Timing.Heartbeat/2) {
			return true
		}
		_ = clock.Sleep(inst.ctx, pollEvery)
	}
	return false
}

// form makes this node a cluster member. It resumes the membership in its data directory, joins an existing
// cluster, or bootstraps a new one with its peers.
func (c *Cluster) form(ctx context.Context) error {
	stores := c.member.stores
	has, err := raft.HasExistingState(stores.Log, stores.Stable, stores.Snapshots)
	if err != nil {
		return fatalf(ReasonStorage, "read the metadata log: %w", err)
	}
	last, err := stores.Log.LastIndex()
	if err != nil {
		return fatalf(ReasonStorage, "read the metadata log: %w", err)
	}
	snapshots, err := stores.Snapshots.List()
	if err != nil {
		return fatalf(ReasonStorage, "read the metadata log: %w", err)
	}
	term, _ := stores.Stable.GetUint64([]byte("CurrentTerm")) // 0 if there is none
	switch known := c.ClusterID() != ""; {
	case len(snapshots) > 0 && last == 0 && term == 0: // with only a snapshot, the node would reuse terms and delete newer topics
		return fatalf(ReasonStorage, "the metadata log (%s) has snapshots, but its raft.db is missing or empty; restore that file or, "+
			"in a cluster, move the data directory away and start the node with --replace-disk", c.opts.Path)
	case has && known:
		return nil
	case !known && last == 0 && (c.opts.joins() || has && len(snapshots) == 0 && c.opts.RaftListen != ""): // an interrupted join leaves a stored term but no log
		return c.join(ctx)
	case has:
		return c.resumeBootstrap()
	case known:
		return fatalf(ReasonStorage, "the data directory belongs to cluster %s, but its metadata log (%s) is missing; "+
			"mount the volume or, if the log is lost, move the data directory away and start the node with --replace-disk", c.ClusterID(), c.opts.Path)
	}
	initialVoters, member, err := c.discover(ctx)
	switch {
	case err != nil:
		return err
	case initialVoters == nil:
		return c.join(ctx, member)
	}
	return c.bootstrapCluster(initialVoters)
}

// setIdentity publishes the identity of this node's cluster. It must be called only once.
func (c *Cluster) setIdentity(id Identity) {
	id.Generation = max(id.Generation, 1)
	id.networkID = networkID(id.ClusterID, id.InitialVoters)
	c.id.Store(&id)
	c.book.SetCluster(id.networkID, id.Generation)
	close(c.formed)
}

// identity returns the identity of this node's cluster. It is empty until the node belongs to one.
func (c *Cluster) identity() Identity {
	if id := c.id.Load(); id != nil {
		return *id
	}
	return Identity{}
}
