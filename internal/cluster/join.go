package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	raftv1 "github.com/chronik-stream/chronik/proto/raft/v1"
)

// A node joins an existing cluster in these steps. It may exit between any two of them, and repeats them at its
// next start:
//   - It sends a join request to any member. The leader adds the node to the Raft configuration before it
//     responds (members.go).
//   - It stores the Raft term from the response, and never participates in an earlier term.
//   - It stores the cluster id. From here on, a missing metadata log means that the log was lost.
//   - Raft starts, and receives the log from the leader. The node registers as a broker, which publishes its
//     address to all other nodes.
//
// Until the node is registered, a new leader may not know its address, so the node keeps introducing itself to
// all members.

// The bounds of the pause between join attempts. Each attempt opens a connection.
const (
	joinRetry        = 100 * time.Millisecond
	longestJoinRetry = time.Second
)

// join makes this node a member of an existing cluster. It looks for a member at the addresses in found, --join
// and --peers. It tries all addresses concurrently, because any of them may hang.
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
	var advice []any
	failures := map[string]string{} // the last one of each address
	for {
		select {
		case m := <-met:
			r, err := c.askToJoin(ctx, m, &takenSince)
			if err == nil {
				return c.becomeMember(r)
			}
			var fatal *FatalError
			if errors.As(err, &fatal) {
				return err
			}
			failures[m.address] = errorText(err)
			c.log.Debug("cannot join cluster yet", "error", err)
			if c.opts.importedAgain(m.hello) { // without this voter, there may be no controller to reject it
				advice = []any{"advice", "this voter has imported Kafka's files again, as after an undo; if all voters have, stop the nodes that " +
					"were added after the earlier import, and restart the voters; otherwise, if too few other voters remain, " + undoAdvice}
			}
		case <-progress.C:
			causes := cmp.Or(strings.Join(slices.Compact(slices.Sorted(maps.Values(failures))), "; "), "no member has responded yet")
			about := []any{"node", c.opts.NodeID, "waited", time.Since(began).Round(time.Second), "error", causes}
			c.log.Warn("waiting to join cluster", append(about, advice...)...)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// joinAddresses returns found together with the addresses in --join and --peers, without duplicates.
func (c *Cluster) joinAddresses(found []string) []string {
	all := slices.Concat(found, c.opts.Join)
	for _, p := range c.opts.Peers {
		all = append(all, p.Address)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// askToJoin sends one join request to the node in m. Any error but a *FatalError may be temporary.
//
// takenSince records when the cluster first reported that another process has this node's id. That rejection
// becomes fatal only after Timing.Registration, because a new controller considers a process that exited before
// the election alive until its session expires.
func (c *Cluster) askToJoin(ctx context.Context, m sighting, takenSince *time.Time) (*clusterv1.JoinResponse, error) {
	h := m.hello
	if m.err != nil {
		return nil, m.err
	}
	if h.GetState() != clusterv1.NodeState_NODE_STATE_MEMBER {
		return nil, errors.New("the node at " + m.address + " does not belong to a cluster yet")
	}
	if err := c.opts.checkPreset(h); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	c.learnAddress(h)
	c.book.AddPeer(h.GetNodeId(), m.address)
	r, err := clusterv1.NewClusterClient(c.peers.Conn(h.GetNodeId(), [16]byte{})).Join(ctx, &clusterv1.JoinRequest{
		NodeId: c.opts.NodeID, DirectoryId: c.opts.DirectoryID[:], RaftAddress: c.opts.RaftAddr, Features: metadata.AnnouncedFeatures(), ReplaceDisk: c.opts.mayReplaceDisk(),
		Roles: clusterv1.Roles(c.opts.Roles), Kafka: c.hello().GetKafka(), KeptDirectories: c.opts.KeptDirectories,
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
		if time.Since(*takenSince) < c.opts.Timing.Registration {
			return nil, errors.New(r.GetMessage())
		}
		return nil, fatalf(ReasonDuplicate, "%s", r.GetMessage())
	}
	return nil, fatalf(ReasonNotMember, "%s", r.GetMessage())
}

// meet performs a handshake with the node at an address. The long timeout is for name resolution; package rpc
// detects an unreachable address sooner.
func (c *Cluster) meet(ctx context.Context, address string) (*clusterv1.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	h, err := c.peers.Survey(ctx, address, c.hello())
	if errors.Is(err, rpc.ErrNodeZero) {
		return nil, errNodeZero(address)
	}
	var rejected *rpc.RejectedError
	if errors.As(err, &rejected) && rejected.Reason == raftv1.Refusal_REASON_OWN_NODE_ID {
		return nil, fatalf(ReasonDuplicate, "node id %d is already used by the node at %s, the --join address; "+
			"give this node another --node-id, or use the address of another member", c.opts.NodeID, address)
	}
	return h, err
}

func errNodeZero(address string) error {
	return fatalf(ReasonUnwanted, "the node at %s runs a release that does not support node id 0; "+
		"upgrade all nodes and run 'chronik-server cluster upgrade', or give this node another --node-id", address)
}

// becomeMember stores the term and the cluster identity from a successful join response.
func (c *Cluster) becomeMember(r *clusterv1.JoinResponse) error {
	id := Identity{ClusterID: r.GetClusterId(), Generation: r.GetGeneration(), Joined: true, InitialVoters: decodeInitialVoters(r.GetFounders()), ForkedFrom: r.GetForkedFrom()}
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
	if err := c.opts.SaveIdentity(id); err != nil {
		return fatalf(ReasonStorage, "store the cluster id: %w", err)
	}
	c.setIdentity(id)
	c.log.Info("joined cluster", "node", c.opts.NodeID, "cluster_id", id.ClusterID, "initial_voters", idList(initialVoterIDs(id.InitialVoters)))
	return nil
}

// serverID returns this node's server id in the Raft configuration.
func (c *Cluster) serverID() raft.ServerID {
	if c.identity().Joined {
		return raftrpc.JoinedID(c.opts.NodeID, c.opts.DirectoryID)
	}
	return raftrpc.ServerID(c.opts.NodeID)
}

// findAddresses searches the metadata log for the members' newest addresses. A node needs them before it knows
// what is committed: no leader can be elected until a majority is connected, and the addresses in --peers may
// be out of date.
func (c *Cluster) findAddresses(members map[int32][16]byte) {
	others := maps.Clone(members)
	delete(others, c.opts.NodeID)
	addresses := make(map[int32]string)
	found := func(id int32, address string) {
		if _, ok := others[id]; ok && address != "" {
			delete(others, id)
			addresses[id] = address
		}
	}
	img := c.member.current.Load().fsm.image.Load() // at least as new as the newest snapshot
	for l := range backwards(c.member.stores.Log) {
		if len(others) == 0 || l.Index <= img.Index() {
			break
		}
		if e, err := metadata.Decode(l.Data); err == nil && e.GetTerm() == l.Term { // see errFenced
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
