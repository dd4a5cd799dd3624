package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Broker describes this node in its registration as a broker.
type Broker struct {
	// Directories are the data directories that are online.
	Directories [][16]byte
	// Several is true if the node has other directories than Options.DirectoryID, even if they are offline.
	Several bool
	// Listeners are the Kafka endpoints. Metadata responses show the first one.
	Listeners []metadata.Listener
	Rack      string
	// Cordoned is true if cordoned.log.dirs in this node's static configuration covers all directories.
	Cordoned bool
	// Store is the location of the node's object store, without secrets. If Store is empty because of an error,
	// StoreError describes that error.
	Store, StoreError string
	// Registry is true if this node serves the schema registry (registry.listeners is set).
	Registry bool
	// SchemasLost is true if this node's replica of the schema registry's topic has lost records.
	SchemasLost bool
	// TransactionsLost is true if one of this node's replicas of __transaction_state has lost records.
	TransactionsLost bool
	// PreviousEpoch is the broker epoch at the last clean shutdown. It comes from the clean-shutdown file or,
	// if a start removed that file but never registered, from the registration file
	// (datadir.Registration.Stopped). It is -1 if neither file records a clean shutdown.
	PreviousEpoch int64
	// DirectoryEpochs has, for each of Directories, the broker epoch that Options.NoteEpoch last recorded
	// there, or 0. Interrupted lists, newest first, the incarnation ids of the processes that have started to
	// register or to shut down since that epoch was recorded.
	DirectoryEpochs []int64
	Interrupted     [][16]byte
	// BootID changes whenever the host's page cache is lost; it is compared for equality only.
	BootID string
	// InitialUsers are the SCRAM users that this node, as an initial voter, proposes for a new cluster.
	InitialUsers []*metadata.ScramCredential
}

// Register registers this node as a broker. It returns the broker epoch once this node's own image contains the
// registration and the subscribers have seen it. The broker is fenced until Serve is called. Register retries
// temporary failures until ctx is done. It returns a *FatalError if the registration is rejected permanently,
// or if another live process has held the node id for Timing.Registration.
func (c *Cluster) Register(ctx context.Context, b Broker) (epoch int64, err error) {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	if err := c.awaitFormed(ctx); err != nil {
		return 0, c.stoppedOr(err)
	}
	req := c.registration(b)
	r, err := c.lifecycle.register(ctx, req)
	if err != nil {
		return 0, c.stoppedOr(err)
	}
	if err := c.images.awaitIndex(ctx, max(r.GetIndex(), uint64(r.GetBrokerEpoch()))); err != nil {
		return 0, c.stoppedOr(err)
	}
	if own := c.Image().Broker(c.opts.NodeID); own != nil && own.Roles != c.opts.Roles {
		return 0, fatalf(ReasonUnwanted, "the controller runs a release without process.roles; remove that property until all nodes "+
			"are upgraded and 'chronik-server cluster upgrade' has run")
	}
	// A new metadata directory has no record of the last shutdown, so the intact directories beside it count as older too.
	if epochs := req.GetDirectoryEpochs(); r.GetRolledBack() && len(epochs) > 0 && epochs[0] != 0 {
		c.noteOlderCopy()
	}
	// The image contains this broker's registration, so it is at least as new as this process. Subscribers can
	// safely act on it.
	c.images.startDelivery()
	if err := c.images.await(ctx, func() bool { return c.images.delivered.Load() >= uint64(r.GetBrokerEpoch()) }); err != nil {
		return 0, c.stoppedOr(err)
	}
	if err := c.noteEpoch(r.GetBrokerEpoch()); err != nil {
		return 0, err
	}
	c.lifecycle.setRegistration(r.GetBrokerEpoch())
	return r.GetBrokerEpoch(), nil
}

// noteEpoch records the broker epoch in the data directories. It records nothing while the cluster's metadata
// version is below metadata.LevelReplication, because the node could still be downgraded to a release that does
// not update the recorded epoch.
func (c *Cluster) noteEpoch(epoch int64) error {
	if !c.Image().Replicates() {
		return nil
	}
	return c.opts.NoteEpoch(epoch)
}

// registration returns the request that registers b.
func (c *Cluster) registration(b Broker) *clusterv1.RegisterRequest {
	id := c.identity()
	req := &clusterv1.RegisterRequest{
		NodeId: c.opts.NodeID, Incarnation: c.opts.Incarnation[:], ClusterId: id.ClusterID, Generation: id.Generation,
		Rack: b.Rack, Cordoned: b.Cordoned, PreviousBrokerEpoch: b.PreviousEpoch, RaftAddress: c.opts.RaftAddr, BootId: b.BootID,
		Features: metadata.AnnouncedFeatures(), DirectoryEpochs: b.DirectoryEpochs, Roles: clusterv1.Roles(c.opts.Roles), Kafka: c.hello().GetKafka(),
		Store: b.Store, StoreError: metadata.Clip(b.StoreError), Registry: b.Registry, SchemasLost: b.SchemasLost,
		TransactionsLost: b.TransactionsLost,
	}
	for i, incarnation := range b.Interrupted {
		if i == 0 {
			req.Interrupted = incarnation[:]
		} else {
			req.InterruptedBefore = append(req.InterruptedBefore, incarnation[:])
		}
	}
	for _, c := range b.InitialUsers {
		req.InitialUsers = append(req.InitialUsers, &clusterv1.AlterScramCredentials_Credential{
			User: c.User, Mechanism: int32(c.Mechanism), Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey,
		})
	}
	if b.Several {
		req.MetadataDirectory = c.opts.DirectoryID[:]
	}
	for _, d := range b.Directories {
		req.Directories = append(req.Directories, d[:])
	}
	for _, x := range b.Listeners {
		req.Listeners = append(req.Listeners, &clusterv1.Listener{
			Name: x.Name, Host: x.Host, Port: x.Port, SecurityProtocol: int32(x.SecurityProtocol),
		})
	}
	return req
}

// Serve is called when the broker's listeners are open. From then on the heartbeats ask the
// controller to unfence the broker.
func (c *Cluster) Serve() { c.lifecycle.setWant(clusterv1.Want_WANT_UNFENCE) }

// Drain starts a controlled shutdown. This node transfers Raft leadership. The controller moves the broker's
// partition leaderships where it can, and fences the broker so that clients notice. Drain returns nil when all
// active brokers know of the shutdown, or immediately if the broker never registered. It returns an error when
// ctx is done, when Run stops, after drainTimeout, or after drainLeaderWait without a Raft leader. The
// listeners should keep serving until Drain returns.
func (c *Cluster) Drain(ctx context.Context) error {
	select {
	case <-c.lifecycle.registered:
	default:
		return nil // the broker was never registered
	}
	start := time.Now()
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	c.member.handOver()
	c.lifecycle.setWant(clusterv1.Want_WANT_SHUTDOWN)
	for {
		leader, _, leaderCtx := c.leader.get()
		var leaderless <-chan time.Time
		if leader == NoNode {
			leaderless = time.After(drainLeaderWait)
		}
		select {
		case <-c.lifecycle.mayShutdown:
			c.log.Info("controlled shutdown acknowledged by the controller and all active brokers", "node", c.opts.NodeID, "took", time.Since(start).Round(time.Millisecond))
			return nil
		case <-leaderCtx.Done():
		case <-leaderless:
			return errors.New("cluster: cannot announce the shutdown because the metadata log has no leader; " +
				"clients will notice when their connections close")
		case <-c.runCtx.Done():
			return ErrStopped
		case <-ctx.Done():
			return fmt.Errorf("cluster: not all brokers acknowledged the shutdown within %s: %w", time.Since(start).Round(time.Millisecond), ctx.Err())
		}
	}
}

// Ready reports whether this node's own image shows it registered and unfenced.
func (c *Cluster) Ready() bool {
	epoch := c.lifecycle.epoch.Load()
	b := c.Image().Broker(c.opts.NodeID)
	return epoch > 0 && b != nil && b.Epoch == epoch && !b.Fenced
}

// AwaitReady waits until Ready returns true. It returns an error if ctx is done or Run stops first.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	ctx, cancel := c.whileRunning(ctx)
	defer cancel()
	return c.stoppedOr(c.images.await(ctx, c.Ready))
}
