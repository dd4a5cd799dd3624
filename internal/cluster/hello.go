package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Nodes learn each other's addresses from Hellos, which they exchange in handshakes.

// hello returns the Hello with which this node introduces itself.
func (c *Cluster) hello() *clusterv1.Hello {
	h := &clusterv1.Hello{
		ProtocolMin: rpc.ProtocolMin, ProtocolMax: rpc.ProtocolMax, NodeId: c.opts.NodeID, DirectoryId: c.opts.DirectoryID[:],
		Incarnation: c.opts.Incarnation[:], Founders: c.opts.initialVoters(), State: clusterv1.NodeState_NODE_STATE_PRISTINE,
		RaftAddress: c.opts.RaftAddr, Version: c.opts.Version, Starting: c.member.current.Load() == nil, Authorizer: c.opts.Authorizer,
		PresetClusterId: c.opts.ClusterID, Roles: clusterv1.Roles(c.opts.Roles),
	}
	if id := c.id.Load(); id != nil {
		h.State, h.ClusterId, h.Generation = clusterv1.NodeState_NODE_STATE_MEMBER, id.networkID, id.Generation
		h.FoundingSet, h.HasSeed = encodeInitialVoters(id.InitialVoters), !id.Joined && c.seeds.image.Load() != nil
	} else if met := c.metInitialVoters.Load(); met != nil {
		h.FoundingSet = encodeInitialVoters(*met)
	}
	for _, seeder := range c.opts.Seeders {
		seeder.Offer(h)
	}
	return h
}

// handshake sends this node's Hello to node id, and returns the Hello with which that node responds.
func (c *Cluster) handshake(ctx context.Context, id int32) (*clusterv1.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	h, err := clusterv1.NewClusterClient(c.peers.Conn(id, [16]byte{})).Handshake(ctx, c.hello())
	if err == nil && h.GetNodeId() != id {
		err = fmt.Errorf("node %d identifies itself as node %d", id, h.GetNodeId())
	}
	if err != nil {
		c.checkDuplicate(err)
		return nil, err
	}
	c.applyHello(h)
	return h, nil
}

// applyHello processes the response to a handshake.
func (c *Cluster) applyHello(h *clusterv1.Hello) {
	c.checkGeneration(h)
	c.learnAddress(h)
	if own := c.networkID(); own == "" || h.GetClusterId() != own || len(h.GetMembers()) == 0 {
		return
	}
	told := make(map[int32]string)
	for _, m := range h.GetMembers() {
		c.book.Vouch(m.GetNodeId(), m.GetRaftAddress())
		told[m.GetNodeId()] = m.GetRaftAddress()
	}
	if c.needsJoinAddresses() { // any reported member may be the leader, which must learn this node's address
		c.book.SetTold(told)
	}
}

// learnAddress adds the sender of a Hello to the address book. It ignores a sender that belongs to another
// cluster, or that runs on a different data directory than the known node with that id, because such a sender
// must not displace the real node. Package rpc has already rejected a second process on the same directory.
func (c *Cluster) learnAddress(h *clusterv1.Hello) {
	e := rpc.Entry{Address: h.GetRaftAddress()}
	copy(e.Directory[:], h.GetDirectoryId())
	own := c.networkID()
	want, known := c.book.Directory(h.GetNodeId())
	switch {
	case h.GetNodeId() == c.opts.NodeID:
	case own != "" && h.GetClusterId() != "" && h.GetClusterId() != own:
		c.warnings.Warn(c.log, fmt.Sprint("cluster of ", h.GetNodeId()), "received request from a node of another cluster", "node", c.opts.NodeID, "peer", h.GetNodeId(),
			"peer_cluster_id", h.GetClusterId(), "cluster_id", own)
	case known && want != e.Directory && h.GetClusterId() != "" && !c.registered():
		// This node may not have replayed the replacement of that member's disk yet.
	case known && want != e.Directory:
		c.warnings.Warn(c.log, fmt.Sprint("directory of ", h.GetNodeId()), "peer uses an unexpected data directory", "node", c.opts.NodeID, "peer", h.GetNodeId(),
			"peer_directory", rpc.FormatUUID(e.Directory), "expected_directory", rpc.FormatUUID(want),
			"advice", "check that its volume is mounted and that no two processes use its --node-id")
	default:
		if h.GetClusterId() == own {
			c.noteMemberAt(rpc.Endpoint{Node: h.GetNodeId(), Address: e.Address})
		}
		c.peers.NoteHandshake(h.GetNodeId(), e)
		c.compareAuthorizer(h)
	}
}

// registered reports whether this node's metadata has the registration of its current process.
func (c *Cluster) registered() bool {
	own := c.Image().Broker(c.opts.NodeID)
	return own != nil && own.Incarnation == c.opts.Incarnation
}

// introduceEvery is how often a member repeats its handshake with a node that has not responded yet, or with
// all nodes while it knows no leader.
const introduceEvery = time.Second

// addressUnpublished reports whether this node has joined the cluster but its address is not in the metadata yet.
func (c *Cluster) addressUnpublished() bool {
	own := c.Image().Broker(c.opts.NodeID)
	return c.identity().Joined && (own == nil || own.Awaited())
}

// needsJoinAddresses reports whether this node knows no leader and has --join addresses at which to look for
// members. It needs them if it has not received the members' addresses in the log yet, or if all members moved
// while it was down.
func (c *Cluster) needsJoinAddresses() bool {
	leader, _ := c.Leader()
	return leader == NoNode && len(c.opts.Join) > 0
}

// outside reports whether a node is neither a Raft member nor a registered broker. The leader is never outside,
// because this node may still lack the entry that added it.
func (c *Cluster) outside(node, leader int32) bool {
	conf := c.configuration()
	return node != leader && len(conf.Servers) > 0 && serverOf(conf, node) == nil && c.Image().Broker(node) == nil
}

// introduce performs a handshake with every known node, so that both sides learn each other's current address
// regardless of --peers. While a leader is known, it skips nodes that have left the cluster. A node that knows
// no leader may itself have been removed, and learns that from the responses. It runs until ctx is done.
func (c *Cluster) introduce(ctx context.Context) {
	met, removed := make(map[int32]bool), 0
	responded := make(map[string]bool) // by --join address
	for ctx.Err() == nil {
		leader, _ := c.Leader()
		if leader != NoNode {
			removed = 0
		}
		unreachable := false
		for _, id := range c.book.Known() {
			if leader != NoNode && c.outside(id, leader) {
				if c.lifecycle.epoch.Load() != 0 { // until this node is registered, checkForeignPeers may be using the connection
					c.peers.Disconnect(id)
				}
				delete(met, id) // repeat the handshake if the node joins again
				continue
			}
			if met[id] && leader != NoNode {
				continue
			}
			h, err := c.handshake(ctx, id)
			if err != nil {
				unreachable = true
				continue
			}
			met[id] = !c.foreign.record(id, h.GetClusterId(), c.networkID()) && !c.addressUnpublished()
			if h.GetRemoved() && leader == NoNode {
				removed++
				if removed == removedTwice {
					c.fail(c.errRemoved(h.GetRaftAddress(), h.GetReplacedBy()))
				}
			}
		}
		for _, address := range c.opts.Join {
			if c.needsJoinAddresses() || unreachable && !responded[address] {
				responded[address] = c.introduceAt(ctx, address)
			}
		}
		_ = clock.Sleep(ctx, introduceEvery)
	}
}

// introduceAt performs a handshake with the node at a --join address, and reports whether one has responded.
//
// If a container or a proxy maps a node's port, and the node advertises the bound one, the --join address may be the only
// way to reach the node. An address with the advertised port is not kept, because it may be a name of several nodes.
func (c *Cluster) introduceAt(ctx context.Context, address string) bool {
	h, err := c.meet(ctx, address)
	if err != nil {
		_, rejected := errors.AsType[*FatalError](err) // by this node itself, for example
		return rejected
	}
	if h.GetClusterId() == c.networkID() && portOf(address) != portOf(h.GetRaftAddress()) {
		c.book.SetMapped(h.GetNodeId(), address)
	}
	c.applyHello(h)
	return true
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
