package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// A node joins a cluster that is formed in these steps. It may end between any two of them, and does them again at its next start:
//
//  1. It asks any member, and is a member itself when the answer comes (members.go).
//  2. It stores the Raft term of the answer, and takes part in none before that.
//  3. It stores the cluster's id. From here on, a directory without a metadata log has lost it.
//  4. Raft starts, and gets the log from the leader. The node registers as a broker like any other; the registration tells all others its address.
//
// Until the node is registered, a leader that was not the one it asked may not know its address. So it introduces itself to all members again and again.

// The bounds of the pause before a node asks again to join. Each try opens a connection.
const (
	joinRetry        = 100 * time.Millisecond
	longestJoinRetry = time.Second
)

// join makes this node a member of the cluster that one of the addresses leads to. It tries all of them at the same time: any of them may hang.
func (c *Cluster) join(ctx context.Context, found ...string) error {
	ctx, cancel := context.WithCancel(ctx)
	met := make(chan sighting)
	var seekers sync.WaitGroup
	defer seekers.Wait()
	defer cancel()
	for _, address := range c.joinAddresses(found) {
		seekers.Go(func() { c.seek(ctx, address, met) })
	}
	seekers.Go(func() { c.seekClaimant(ctx, met) })
	began, progress := time.Now(), time.NewTicker(logEvery)
	defer progress.Stop()
	var takenSince time.Time
	err := errors.New("no member has responded yet")
	for {
		select {
		case m := <-met:
			var r *clusterv1.JoinResponse
			if r, err = c.askToJoin(ctx, m, &takenSince); err == nil {
				return c.becomeMember(r)
			}
			var fatal *FatalError
			if errors.As(err, &fatal) {
				return err
			}
			c.log.Debug("cannot join cluster yet", "error", err)
		case <-progress.C:
			c.log.Warn("waiting to join cluster", "node", c.o.NodeID, "waited", time.Since(began).Round(time.Second), "error", errorText(err))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// joinAddresses are where members may be, beside those that were found.
func (c *Cluster) joinAddresses(found []string) []string {
	all := slices.Concat(found, c.o.Join)
	for _, p := range c.o.Peers {
		all = append(all, p.Address)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// askToJoin asks the node that was met once. An error that is not fatal may go away. takenSince is since when another process is said to have this node's id: a
// controller that is new, perhaps after a long time without one, says so of each process that has ended meanwhile, until it has missed it.
func (c *Cluster) askToJoin(ctx context.Context, m sighting, takenSince *time.Time) (*clusterv1.JoinResponse, error) {
	h := m.hello
	if m.err != nil {
		return nil, m.err
	}
	if h.GetState() != clusterv1.NodeState_NODE_STATE_MEMBER {
		return nil, errors.New("the node at " + m.address + " does not belong to a cluster yet")
	}
	if err := checkPreset(c.o.ClusterID, h); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	c.learnAddress(h)
	c.book.AddPeer(h.GetNodeId(), m.address)
	r, err := clusterv1.NewClusterClient(c.peers.Conn(h.GetNodeId(), [16]byte{})).Join(ctx, &clusterv1.JoinRequest{
		NodeId: c.o.NodeID, DirectoryId: c.o.DirectoryID[:], RaftAddress: c.o.RaftAddr, Features: metadata.AnnouncedFeatures(), ReplaceDisk: c.o.mayReplaceDisk(),
		Roles: clusterv1.Roles(c.o.Roles), Kafka: c.o.Kafka,
	})
	if err != nil {
		return nil, err
	}
	switch code := int16(r.GetCode()); code {
	case metadata.CodeNone:
		return r, nil
	case metadata.CodeNotController, metadata.CodeRequestTimedOut:
		return nil, errors.New(r.GetMessage())
	case metadata.CodeDuplicateBrokerRegistration:
		if takenSince.IsZero() {
			*takenSince = time.Now()
		}
		if time.Since(*takenSince) < c.o.Timing.Registration {
			return nil, errors.New(r.GetMessage())
		}
		return nil, fatalf(ReasonDuplicate, "%s", r.GetMessage())
	}
	return nil, fatalf(ReasonNotMember, "%s", r.GetMessage())
}

// meet makes a handshake with the node at an address. Most of the time is for resolving its name: package rpc notices sooner that nobody is there.
func (c *Cluster) meet(ctx context.Context, address string) (*clusterv1.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	h, err := c.peers.Survey(ctx, address, c.hello())
	if errors.Is(err, rpc.ErrNodeZero) {
		return nil, errNodeZero(address)
	}
	var refused *rpc.RefusedError
	if errors.As(err, &refused) && refused.Reason == raftv1.Refusal_REASON_OWN_NODE_ID {
		return nil, fatalf(ReasonDuplicate, "node id %d is already used by the node at %s, the --join address; "+
			"give this node another --node-id, or use the address of another member", c.o.NodeID, address)
	}
	return h, err
}

func errNodeZero(address string) error {
	return fatalf(ReasonUnwanted, "the node at %s runs a release that does not support node id 0; "+
		"upgrade all nodes and run 'chronik-server cluster upgrade', or give this node another --node-id", address)
}

// becomeMember stores that this node belongs to a cluster.
func (c *Cluster) becomeMember(r *clusterv1.JoinResponse) error {
	id := Identity{ClusterID: r.GetClusterId(), Generation: r.GetGeneration(), Joined: true, Founders: foundingSet(r.GetFounders()), ForkedFrom: r.GetForkedFrom()}
	for _, m := range r.GetMembers() {
		c.book.AddPeer(m.GetNodeId(), m.GetRaftAddress())
	}
	err := c.member.stores.Stable.SetUint64([]byte("CurrentTerm"), r.GetTerm())
	if err == nil {
		err = c.member.stores.SyncTerm()
	}
	if err != nil {
		return fatalf(ReasonStorage, "store the term in which this node joined: %w", err)
	}
	if err := c.o.SaveIdentity(id); err != nil {
		return fatalf(ReasonStorage, "store the cluster id: %w", err)
	}
	c.setIdentity(id)
	c.log.Info("joined cluster", "node", c.o.NodeID, "cluster_id", id.ClusterID, "initial_voters", idList(founderIDs(id.Founders)))
	return nil
}

// serverID returns this node's name in the Raft configuration.
func (c *Cluster) serverID() raft.ServerID {
	if c.identity().Joined {
		return raftrpc.JoinedID(c.o.NodeID, c.o.DirectoryID)
	}
	return raftrpc.ServerID(c.o.NodeID)
}

// findAddresses looks in the metadata log for the newest addresses of the members. A node needs them before it knows what is committed: without a majority there
// is no leader who could tell, and --peers may name hosts that they have left.
func (c *Cluster) findAddresses(members map[int32][16]byte) {
	others := maps.Clone(members)
	delete(others, c.o.NodeID)
	addresses := make(map[int32]string)
	found := func(id int32, address string) {
		if _, ok := others[id]; ok && address != "" {
			delete(others, id)
			addresses[id] = address
		}
	}
	img := c.member.current.Load().fsm.image.Load() // of the newest snapshot, or newer
	for l := range backwards(c.member.stores.Log) {
		if len(others) == 0 || l.Index <= img.Index() {
			break
		}
		if e, err := metadata.Decode(l.Data); err == nil && e.GetTerm() == l.Term { // others are not applied
			for _, r := range slices.Backward(e.GetRecords()) {
				found(r.GetBroker().GetId(), r.GetBroker().GetRaftAddress())
			}
		}
	}
	for _, b := range img.Brokers() {
		found(b.ID, b.RaftAddr)
	}
	c.book.SetLogged(addresses)
}
