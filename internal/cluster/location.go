package cluster

import (
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/rpc"
)

// A data directory that starts at a new address has either moved or been copied. In both cases its metadata
// contains the addresses of the cluster that it came from. A copy must not call them: if its original happens
// to be down, the copy would be mistaken for that node. So, before Raft starts:
//   - If the node is still running at its former address, this is a copy, and it exits (duplicate.go).
//   - If --peers and --join list only addresses that the cluster has never used, the whole cluster has moved or
//     was copied. The stored addresses are excluded, even after restarts, until a member turns out to be at one
//     of them.
//   - Otherwise only this node has moved.
//
// A forked directory (fork.go) always excludes the stored addresses.

// locationName is the file that holds a location, beside the metadata log.
const locationName = "location"

// location records the cluster id and Raft address with which a data directory was last used, and the stored
// addresses that the node must not dial. If the id and the address are unchanged at startup, the node need not
// search the metadata log for its former address.
type location struct {
	ClusterID string         `json:"clusterId"`
	RaftAddr  string         `json:"raftAddress"`
	Excluded  []rpc.Endpoint `json:"excluded,omitempty"`
}

// locate finds out whether this node has moved or is a copy, and which stored addresses it may call.
func (c *Cluster) locate(ctx context.Context) error {
	if c.opts.RaftAddr == "" {
		return nil
	}
	var last location
	if err := c.loadStateFile(locationName, &last); err != nil {
		last = location{} // without the file, foreignAddresses finds the former address in the metadata log
	}
	now := location{ClusterID: c.ClusterID(), RaftAddr: c.opts.RaftAddr, Excluded: last.Excluded}
	if last.ClusterID != now.ClusterID || last.RaftAddr != now.RaftAddr {
		foreign, err := c.foreignAddresses(ctx)
		if err != nil {
			return err
		}
		for _, e := range foreign {
			if !slices.Contains(now.Excluded, e) {
				now.Excluded = append(now.Excluded, e)
			}
		}
		if len(foreign) == 0 {
			chans.Signal(c.relocated)
		} else {
			// The excluded addresses must be on disk before the node registers its new address. Afterward, a
			// restart could no longer detect the move.
			c.saveStateFile(locationName, now)
		}
	}
	c.location.Store(&now)
	c.book.SetExcluded(now.Excluded)
	return nil
}

// foreignAddresses returns the addresses in the metadata log if they may belong to a different cluster. It
// returns a fatal error if this directory is a copy whose original is running.
func (c *Cluster) foreignAddresses(ctx context.Context) ([]rpc.Endpoint, error) {
	clusterID, stored := storedAddresses(c.member.stores)
	if slices.Contains(c.identity().ForkedFrom, clusterID) {
		return stored, nil
	}
	own := slices.IndexFunc(stored, func(e rpc.Endpoint) bool { return e.Node == c.opts.NodeID })
	if own < 0 || stored[own].Address == c.opts.RaftAddr {
		return nil, nil
	}
	former := stored[own].Address
	if c.peers.DuplicateAt(ctx, former) {
		return nil, c.markDuplicate(former)
	}
	if len(c.opts.Peers)+len(c.opts.Join) == 0 || slices.ContainsFunc(stored, c.opts.names) {
		return nil, ctx.Err()
	}
	c.log.Warn("node address changed and --peers and --join list no known address; ignoring stored addresses",
		"node", c.opts.NodeID, "address", c.opts.RaftAddr, "former_address", former,
		"advice", "if only this node has moved, put the current address of another node in --peers or --join")
	return stored, ctx.Err()
}

// names reports whether --peers or --join lists an endpoint.
func (o *Options) names(e rpc.Endpoint) bool {
	return slices.Contains(o.Join, e.Address) || slices.Contains(o.Peers, Peer{e.Node, e.Address})
}

// storedAddresses returns the newest cluster id in a metadata log, and all Raft addresses that nodes have
// registered in it, the newest first. It skips what cannot be read: Raft reports that when it starts.
func storedAddresses(stores *raftstore.Stores) (clusterID string, all []rpc.Endpoint) {
	add := func(id string, e rpc.Endpoint) {
		if clusterID == "" {
			clusterID = id
		}
		if e.Address != "" && !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	snapshot, _, _ := newestSnapshot(stores)
	addSnapshot := func() {
		for _, b := range snapshot.Brokers() {
			add(snapshot.ClusterID(), rpc.Endpoint{Node: b.ID, Address: b.RaftAddr})
		}
	}
	for l := range backwards(stores.Log) {
		if l.Index <= snapshot.Index() {
			addSnapshot()
			snapshot = metadata.Empty()
		}
		if e, err := metadata.Decode(l.Data); err == nil && e.GetTerm() == l.Term { // see errFenced
			for _, r := range slices.Backward(e.GetRecords()) {
				add(r.GetClusterFormed().GetClusterId(), rpc.Endpoint{Node: r.GetBroker().GetId(), Address: r.GetBroker().GetRaftAddress()})
			}
		}
	}
	addSnapshot()
	return clusterID, all
}

// noteMemberAt lifts the exclusion of the stored addresses if a member of this cluster is still at one of them.
func (c *Cluster) noteMemberAt(e rpc.Endpoint) {
	l := c.location.Load()
	if l != nil && slices.Contains(l.Excluded, e) && c.location.CompareAndSwap(l, &location{ClusterID: l.ClusterID, RaftAddr: l.RaftAddr}) {
		c.log.Info("peer is at its stored address; using stored addresses again", "node", c.opts.NodeID, "peer", e.Node)
		c.book.SetExcluded(nil)
		chans.Signal(c.relocated)
	}
}
