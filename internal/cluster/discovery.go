package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// All nodes may have the same --peers, so a node with an empty data directory has to discover what to do. It
// joins as soon as it reaches a member of a cluster. It bootstraps (bootstrap.go) only if all its peers are
// empty too and list it.
//
// That rule alone would allow a second cluster: all initial voters may have lost their disks or been removed,
// while nodes that joined later are still running. Two checks detect those nodes:
//   - No node bootstraps until every --join address is known not to lead to a member.
//   - A cluster whose initial voters are all out of service sends them handshakes (claimPeers), and a node that
//     received such a handshake does not bootstrap. Its sender is called the claimant. A node that expects
//     other nodes to exist (expectsCalls) waits claimWait for a claimant.

const (
	// claimEvery is how often a cluster calls its initial voters while none of them is in service.
	claimEvery = 500 * time.Millisecond
	// claimWait is how long a node waits for a handshake from an existing cluster (claimPeers) before it
	// bootstraps.
	claimWait = 4 * claimEvery
)

// sighting is the outcome of one handshake during discovery.
type sighting struct {
	peer    int32 // the node id from --peers, or NoNode if only the address was known
	address string
	hello   *clusterv1.Hello
	err     error
}

// discover waits until this node can bootstrap a cluster, and returns the initial voters. If it finds a cluster
// that this node must join, it returns the address of a member instead.
func (c *Cluster) discover(ctx context.Context) (initialVoters []metadata.InitialVoter, member string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var seekers sync.WaitGroup
	defer seekers.Wait()
	defer cancel()
	seen := make(chan sighting)
	for _, p := range c.opts.Peers {
		seekers.Go(func() { c.poll(ctx, p, seen) })
	}
	unknown := map[string]error{} // addresses of --join that may lead to a member
	for _, address := range c.opts.Join {
		unknown[address] = errors.New("no response yet")
		seekers.Go(func() { c.seek(ctx, address, seen) })
	}
	seekers.Go(func() { c.seekClaimant(ctx, seen) })

	b, start := newBootstrap(&c.opts), time.Now()
	var listening <-chan time.Time
	if c.expectsCalls() {
		listening = time.After(claimWait)
	}
	progress := time.NewTicker(logEvery)
	defer progress.Stop()
	for {
		obstacle := c.obstacle(unknown)
		if obstacle == "" && listening == nil {
			initialVoters, err := b.decision()
			if initialVoters != nil {
				c.metInitialVoters.Store(&b.met) // the other initial voters need it even if this node fails
				err = c.chooseSeed(ctx, b)
				if err == nil && b.seedWait != "" {
					initialVoters, listening = nil, time.After(joinRetry)
				}
			}
			if (err != nil || initialVoters != nil) && !c.retrySeed(err) {
				return initialVoters, "", err
			}
			if met := b.met; met != nil {
				c.metInitialVoters.Store(&met)
			}
		}
		select {
		case s := <-seen:
			switch {
			case errors.As(s.err, new(*FatalError)):
				return nil, "", s.err
			case s.hello.GetState() == clusterv1.NodeState_NODE_STATE_MEMBER:
				initialVoters, err := b.meetMember(s.hello)
				if initialVoters != nil {
					err = c.seeds.adopt(ctx, s.hello)
				}
				if !c.retrySeed(err) {
					return initialVoters, s.address, err
				}
			case s.peer != NoNode:
				b.record(s)
			case s.err == nil, errors.Is(s.err, rpc.ErrVacant) && !c.opts.JoinAwaitAll:
				delete(unknown, s.address)
			case slices.Contains(c.opts.Join, s.address):
				unknown[s.address] = s.err
			}
		case <-listening:
			listening = nil
		case <-progress.C:
			c.logDiscovery(b, obstacle, time.Since(start))
		case <-ctx.Done():
			return nil, "", ctx.Err()
		}
	}
}

// retrySeed reports whether err is a temporary failure to fetch the seed, in which case it logs a warning. It
// returns false for nil and for a *FatalError.
func (c *Cluster) retrySeed(err error) bool {
	if err == nil || errors.As(err, new(*FatalError)) {
		return false
	}
	c.warnings.Warn(c.log, "seed", "cannot fetch initial metadata yet", "node", c.opts.NodeID, "error", errorText(err))
	return true
}

// obstacle returns why this node must not bootstrap, because a cluster may already exist, or "" if nothing
// suggests one. unknown maps each --join address that may still lead to a member to its last error.
func (c *Cluster) obstacle(unknown map[string]error) string {
	if who, ok := c.book.Claimant(); ok {
		return fmt.Sprintf("node %d of the running cluster %s has called this node; add that node's address to --join, "+
			"or stop that cluster and restart this node", who.NodeID, who.ClusterID)
	}
	for _, address := range c.opts.Join {
		if err := unknown[address]; err != nil {
			return fmt.Sprintf("a cluster may be running at the --join address %s: %s", address, errorText(err))
		}
	}
	return ""
}

func (c *Cluster) logDiscovery(b *bootstrap, obstacle string, waited time.Duration) {
	about := []any{"node", c.opts.NodeID, "waited", waited.Round(time.Second)}
	switch {
	case obstacle != "":
		c.log.Warn("not bootstrapping a new cluster", append(about, "reason", obstacle)...)
	case b.seedWait != "":
		c.log.Info("waiting for the cluster's initial metadata", append(about, "waiting_for", b.seedWait)...)
	case b.unlisted():
		c.log.Info("waiting for the peers to bootstrap the cluster, which this node then joins", about...)
	default:
		c.log.Info("waiting for all initial voters to bootstrap the cluster", append(about, "waiting_for", b.missing())...)
	}
}

// poll repeats the handshake with a peer until ctx is done, and sends each outcome to seen. One handshake is
// not enough, because the peer's Hello changes once it has reached all initial voters.
func (c *Cluster) poll(ctx context.Context, p Peer, seen chan<- sighting) {
	for ctx.Err() == nil {
		h, err := c.handshake(ctx, p.ID)
		if errors.Is(err, rpc.ErrNodeZero) {
			err = errNodeZero(p.Address)
		}
		report(ctx, seen, sighting{p.ID, p.Address, h, err})
		_ = clock.Sleep(ctx, pollEvery)
	}
}

// seek repeats the handshake with the nodes at an address until ctx ends.
func (c *Cluster) seek(ctx context.Context, address string, seen chan<- sighting) {
	for began := time.Now(); ctx.Err() == nil; {
		h, err := c.meet(ctx, address)
		report(ctx, seen, sighting{NoNode, address, h, err})
		_ = clock.Sleep(ctx, clock.Backoff(time.Since(began), joinRetry, longestJoinRetry))
	}
}

// seekClaimant calls back a member that has called this node, once its address is known, until ctx ends.
func (c *Cluster) seekClaimant(ctx context.Context, seen chan<- sighting) {
	for clock.Sleep(ctx, claimEvery) == nil {
		if who, ok := c.book.Claimant(); ok {
			if addresses, err := c.book.Addresses(who.NodeID); err == nil {
				h, err := c.meet(ctx, addresses[0])
				report(ctx, seen, sighting{NoNode, addresses[0], h, err})
			}
		}
	}
}

func report(ctx context.Context, seen chan<- sighting, s sighting) {
	select {
	case seen <- s:
	case <-ctx.Done():
	}
}

// claimPeers sends handshakes to the nodes in --peers while none of them is an unfenced broker, so that they
// join this cluster instead of bootstrapping another if they return with empty disks. Only nodes that joined
// the cluster do this: the Raft leader, or each of them while it knows no leader. It runs until ctx is done.
func (c *Cluster) claimPeers(ctx context.Context) {
	if len(c.opts.Peers) == 0 || !c.identity().Joined { // while an initial voter has its disk, its peers cannot bootstrap
		return
	}
	for clock.Sleep(ctx, clock.UntilTick(claimEvery)) == nil {
		leader, _ := c.Leader()
		img := c.Image()
		present := slices.ContainsFunc(c.opts.Peers, func(p Peer) bool {
			b := img.Broker(p.ID)
			return b != nil && !b.Fenced
		})
		if leader != NoNode && (leader != c.opts.NodeID || present) {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, registerTimeout)
		var calls sync.WaitGroup
		for _, p := range c.opts.Peers {
			calls.Go(func() { _, _ = c.peers.Meet(limited, p.ID, p.Address, c.hello()) })
		}
		calls.Wait()
		cancel()
	}
}
