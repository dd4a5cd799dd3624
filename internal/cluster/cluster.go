package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller/balancer"
	"github.com/chronik-stream/chronik/internal/controller/loop"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/rpc"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// NoNode means that the node is unknown. 0 is a valid node id.
const NoNode = rpc.NoNode

// Cluster is this node as a member of its cluster: its copy of the metadata log, the controller while this node
// leads, and this node's registration and session as a broker.
//
// To start, call New, Subscribe, Listen and Run (on a separate goroutine), then Register when the logs are
// recovered, and Serve when the listeners are open. To shut down, call Drain and then cancel Run's context.
type Cluster struct {
	opts    Options
	log     *slog.Logger
	metrics *metrics

	warnings logging.Limiter

	book   *rpc.Book
	peers  *rpc.Peers
	server *rpc.Server // nil before Listen, and if the node has no Raft port

	images    *images
	ctl       *loop.Loop
	balancer  *balancer.Balancer
	member    *member
	leader    *leaderView
	lifecycle *lifecycle
	seq       *sequences

	foreign foreignPeers

	seeds *seeds

	location  atomic.Pointer[location] // nil before locate, and if the node has no Raft port
	relocated chan struct{}            // signals keepStateFiles to write location to disk

	admission admission
	leaving   sync.Map // node id to the time.Time when demoteBeforeRemoval demoted it

	id atomic.Pointer[Identity] // nil until this node belongs to a cluster
	// metInitialVoters holds the initial voters with their directory ids, for this node's Hellos. It is set
	// during the bootstrap, when this node has reached all other initial voters.
	metInitialVoters atomic.Pointer[[]metadata.InitialVoter]
	formed           chan struct{} // closed when id is set

	ownDivergence chan ownDivergence // carries the controller's report that this node's image has diverged; capacity 1

	began     time.Time
	contactAt atomic.Int64 // time of the last contact with the cluster, relative to began; see lease.go
	bypassed  atomic.Int64 // when a peer last reported a Raft leader that this node cannot hear, relative to began
	reads     quorumReads
	followed  atomic.Pointer[sessionTiming] // nil until a controller has shortened the configured timing

	callMetrics      *rpc.Metrics
	transportMetrics *raftrpc.Metrics
	storeMetrics     *raftstore.Metrics

	runCtx context.Context // canceled when Run stops, which interrupts Submit, Register and Quorum
	endRun context.CancelFunc
	fatals chan error // the first error stops Run
	ran    atomic.Bool
}

// New validates the options and creates a Cluster. It starts no goroutine and opens no file.
func New(o Options) (*Cluster, error) {
	o.setDefaults()
	if err := o.check(); err != nil {
		return nil, err
	}
	if id := o.Identity.ClusterID; id != "" && o.ClusterID != "" && id != o.ClusterID {
		return nil, fatalf(ReasonUnwanted, "cluster.id is %s, but the data directory belongs to cluster %s; correct cluster.id or --data-dir", o.ClusterID, id)
	}
	c := &Cluster{
		opts: o, log: o.Logger, metrics: newMetrics(o.Registerer), warnings: logging.Limiter{Every: logEvery},
		began: time.Now(), images: newImages(), leader: newLeaderView(), seq: newSequences(),
		reads:     quorumReads{turn: make(chan struct{}, 1)},
		relocated: make(chan struct{}, 1), admission: make(admission, 1), formed: make(chan struct{}), fatals: make(chan error, 1), ownDivergence: make(chan ownDivergence, 1),
		transportMetrics: raftrpc.NewMetrics(o.Registerer), storeMetrics: raftstore.NewMetrics(o.Registerer),
	}
	c.runCtx, c.endRun = context.WithCancel(context.Background())
	c.book = rpc.NewBook(rpc.Identity{NodeID: o.NodeID, DirectoryID: o.DirectoryID, Incarnation: o.Incarnation})
	addresses := make(map[int32]string)
	for _, p := range o.Peers {
		addresses[p.ID] = p.Address
	}
	c.book.SetPeers(addresses)
	c.book.SetNewcomers(o.NewNodes)
	for _, p := range o.Expected {
		c.book.Vouch(p.ID, p.Address)
	}
	c.callMetrics = rpc.NewMetrics(o.Registerer)
	c.peers = rpc.NewPeers(rpc.PeersOptions{Network: o.Network, Book: c.book, Logger: o.Logger, Metrics: c.callMetrics, Security: o.Security, OnGone: c.onGone})
	c.seeds = &seeds{cluster: c}
	if o.Identity.ClusterID == "" {
		c.seeds.image.Store(o.Proposal)
	}
	c.opts.Proposal = nil // do not retain it: it can be large
	c.ctl = c.newLoop()
	c.balancer = c.newBalancer()
	c.lifecycle = newLifecycle(c)
	c.member = &member{
		opts: &c.opts, log: c.log, metrics: c.metrics, ctl: c.ctl, leader: c.leader, images: c.images, checkImage: c.checkClusterID, serverID: c.serverID, fatal: c.fail, setMembers: c.setMembers, campaignImmediately: c.campaignImmediately,
		heard: c.peers.Heard, probe: c.probe, restarts: make(chan restart, 1), late: lateWrites{token: make(chan struct{}, 1)},
	}
	if o.Identity.ClusterID != "" {
		c.setIdentity(o.Identity)
	}
	c.watchRaft(o.Registerer)
	return c, nil
}

// Listen binds the Raft port, so that a port conflict is detected before anything else starts. Nothing is
// served before Run. A node without a Raft port need not call it.
func (c *Cluster) Listen(ctx context.Context) error {
	if c.opts.RaftListen == "" {
		return nil
	}
	s, err := rpc.Listen(ctx, rpc.ServerOptions{
		Address: c.opts.RaftListen, Network: c.opts.Network, Book: c.book, Peers: c.peers, Logger: c.log,
		Metrics: c.callMetrics, Security: c.opts.Security,
	})
	if err != nil {
		return err
	}
	c.server = s
	clusterv1.RegisterClusterServer(s, service{cluster: c})
	clusterv1.RegisterObserveServer(s, service{cluster: c})
	clusterv1.RegisterBalanceServer(s, balanceService{cluster: c})
	clusterv1.RegisterSeedsServer(s, c.seeds)
	adminv1.RegisterRelayServer(s, relayService{cluster: c})
	return nil
}

// SetNewNodes replaces Options.NewNodes.
func (c *Cluster) SetNewNodes(hosts map[int32][]string) { c.book.SetNewcomers(hosts) }

// Addr returns the bound address of the Raft port. It is nil before Listen, and if the node has no such port.
func (c *Cluster) Addr() net.Addr {
	if c.server == nil {
		return nil
	}
	return c.server.Addr()
}

// Close releases the port that Listen bound. It is only needed if Run is never called.
func (c *Cluster) Close() error {
	c.endRun()
	if c.server != nil {
		return c.server.Close()
	}
	return nil
}

// Subscribe registers s to be called with every new image. It must be called before Run. Subscribers are called
// from one goroutine, in the order of subscription. The first image that s receives contains this node's
// registration, and its delta covers the whole image, so no subscriber acts on a partly replayed log.
func (c *Cluster) Subscribe(s metadata.Subscriber) {
	c.images.subscribers = append(c.images.subscribers, s)
}

// Image returns the newest metadata that this node has published. Once Register has returned, all subscribers
// have seen that image. It is never nil, and its index never decreases.
func (c *Cluster) Image() *metadata.Image { return c.images.current.Load() }

// Leader returns the Raft leader and the current term as this node knows them. node is NoNode if no leader is
// known.
func (c *Cluster) Leader() (node int32, term uint64) {
	node, term, _ = c.leader.get()
	return node, term
}

// ClusterID returns the cluster id, or "" until this node has bootstrapped or joined a cluster.
func (c *Cluster) ClusterID() string { return c.identity().ClusterID }

func (c *Cluster) networkID() string { return c.identity().networkID }

// Run bootstraps, joins or rejoins the cluster, and participates in it until ctx is done. It returns after all
// its goroutines have exited. The result is nil if ctx stopped it. Otherwise the process must exit with the
// error, which is usually a *FatalError.
func (c *Cluster) Run(ctx context.Context) error {
	if c.ran.Swap(true) {
		return errors.New("cluster: Run was called twice")
	}
	if c.server == nil && c.opts.RaftListen != "" {
		if err := c.Listen(ctx); err != nil {
			return err
		}
	}
	defer c.endRun()
	if err := c.checkMark(); err != nil {
		return errors.Join(err, c.Close())
	}
	if err := c.seeds.restore(); err != nil { // must precede serving, or a handshake would report that this node has no seed
		return errors.Join(err, c.Close())
	}
	c.loadNamedNodes()
	// The RPC server and the image publisher (images.run) get a separate context and stop last, because the
	// other components use them while they shut down.
	last, stop := context.WithCancel(context.WithoutCancel(ctx))
	var outer sync.WaitGroup
	outer.Go(func() { c.images.run(last, c.brokersChanged) })
	if c.server != nil {
		outer.Go(func() { c.peers.WatchTrust(last, c.unfencedPeers) })
		outer.Go(func() {
			if err := c.server.Run(last); err != nil {
				c.fail(err)
			}
		})
	}
	err := c.runWithStores(ctx)
	c.endRun()
	err = errors.Join(err, c.peers.Close())
	stop()
	outer.Wait()
	return err
}

// runWithStores opens the stores, forms the cluster, and takes part in it until ctx
// ends or a fatal error is reported.
func (c *Cluster) runWithStores(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// This goroutine cancels ctx on the first fatal error.
	ended := make(chan struct{})
	var guard sync.WaitGroup
	guard.Go(func() {
		select {
		case err := <-c.fatals:
			cancel(err)
		case <-ended:
		}
	})
	err := c.open()
	if err == nil {
		err = c.formAndRun(ctx)
		closed := c.member.stores.Close()
		if err == nil && closed != nil && ctx.Err() == nil {
			err = fmt.Errorf("cluster: close the metadata log: %w", closed)
		}
	}
	close(ended)
	guard.Wait()
	// A fatal error takes precedence over err, which is usually only a consequence of it.
	cause := context.Cause(ctx)
	select {
	case late := <-c.fatals:
		cause = late
	default:
	}
	switch {
	case cause != nil && !errors.Is(cause, context.Canceled) && !errors.Is(cause, context.DeadlineExceeded):
		return cause
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return nil
	}
	return err
}

// fail makes Run stop and return err. It does not block.
func (c *Cluster) fail(err error) {
	select {
	case c.fatals <- err:
	default: // an earlier error is already pending
	}
}

// open opens the stores and creates the transport.
func (c *Cluster) open() error {
	t := c.opts.Timing
	stores, err := c.opts.OpenStores(raftstore.Options{
		FS: c.opts.FS, Dir: c.opts.Path, Clock: c.opts.Clock, Logger: c.log, Metrics: c.storeMetrics,
		WriteDeadline: t.StorageStall, HardDeadline: t.DiskStall,
		OnWrite: c.member.onWrite, OnLate: c.member.late.add, OnStall: c.member.onStall, OnDrained: c.member.onDrained,
		MakeRoom: c.opts.MakeRoom,
		OnFail: func(err error) {
			c.member.storeFailed.Store(true)
			c.fail(&FatalError{ReasonStorage, err})
		},
	})
	if err != nil {
		return &FatalError{ReasonStorage, fmt.Errorf("open the metadata log: %w", err)}
	}
	c.member.stores = stores
	transport, err := raftrpc.New(raftrpc.Options{
		Book: c.book, Peers: c.peers, FS: c.opts.FS, Spool: filepath.Join(c.opts.Path, "spool"), Logger: c.log,
		Metrics: c.transportMetrics, Heartbeat: t.Heartbeat, Lease: t.Lease, CallTimeout: 2 * t.Heartbeat, StallTimeout: t.DiskStall,
	})
	if err != nil {
		return errors.Join(fmt.Errorf("cluster: %w", err), stores.Close())
	}
	c.member.transport = transport
	if c.server != nil {
		transport.Register(c.server)
	}
	return nil
}

// formAndRun forms the cluster if necessary, and then runs this node's components. They stop in reverse order
// of dependency: first the goroutines that call the controller, then Raft (which first transfers leadership),
// then the controller.
func (c *Cluster) formAndRun(ctx context.Context) error {
	if err := c.form(ctx); err != nil {
		return err
	}
	if err := c.locate(ctx); err != nil {
		return err
	}
	raftCtx, stopRaft := context.WithCancel(context.WithoutCancel(ctx))
	defer stopRaft()
	coreCtx, stopCore := context.WithCancel(context.WithoutCancel(ctx))
	defer stopCore()

	// The goroutines in parts call the controller, so they stop before those in core, which run the controller
	// and Raft.
	var core, parts sync.WaitGroup
	core.Go(func() { c.ctl.Run(coreCtx) })
	raftEnded := make(chan error, 1)
	core.Go(func() {
		err := c.member.run(raftCtx)
		if err != nil {
			c.fail(err)
		}
		raftEnded <- err
	})
	parts.Go(func() {
		if err := c.lifecycle.run(ctx); err != nil {
			c.fail(err)
		}
	})
	parts.Go(func() { c.introduce(ctx) })
	parts.Go(func() { c.claimPeers(ctx) })
	parts.Go(func() { c.keepStateFiles(ctx) })
	parts.Go(func() { c.seeds.release(ctx) })
	parts.Go(func() { c.watchOwnDivergence(ctx) })
	parts.Go(func() { c.watchPeers(ctx) })
	parts.Go(func() { c.balancer.Run(ctx) })
	parts.Go(func() { c.watchVoters(ctx) })

	<-ctx.Done()
	c.endRun()
	parts.Wait()
	stopRaft()
	err := <-raftEnded
	stopCore()
	core.Wait()
	return err
}

// watchOwnDivergence stops Run if the controller on this node finds that its own image differs from the
// majority's.
func (c *Cluster) watchOwnDivergence(ctx context.Context) {
	select {
	case <-ctx.Done():
	case d := <-c.ownDivergence:
		c.fail(c.divergenceError(ctx, d.index, d.other))
	}
}

// checkClusterID returns an error if an image and the data directory belong to different clusters.
func (c *Cluster) checkClusterID(img *metadata.Image) error {
	id := c.identity()
	if theirs := img.ClusterID(); theirs != "" && theirs != id.ClusterID && !slices.Contains(id.ForkedFrom, theirs) {
		return fatalf(ReasonNotMember, "the metadata log belongs to cluster %s, but meta.properties in this directory has cluster %s: "+
			"files of two nodes were mixed; restore the whole directory", theirs, id.ClusterID)
	}
	return nil
}

// setMembers copies the members and their directory ids from the configuration of a newly started Raft instance
// into the address book. It returns a fatal error if the command-line flags contradict the configuration, or if
// this node bootstrapped the cluster but is not in the configuration with this data directory.
func (c *Cluster) setMembers(conf raft.Configuration) error {
	members := make(map[int32][16]byte)
	for _, s := range conf.Servers {
		node, dir, err := raftrpc.ParseAddress(s.Address)
		if err != nil {
			return fatalf(ReasonStorage, "invalid Raft configuration in this directory: %w", err)
		}
		members[node] = dir
	}
	switch dir, listed := members[c.opts.NodeID]; {
	case c.identity().Joined: // it may have only part of the log
	case !listed && len(members) > 0:
		return fatalf(ReasonUnwanted, "node %d was removed from cluster %s according to its metadata log, so its data directory is obsolete; "+
			"to add the node again, empty all its data directories and start it with --join; "+
			"if it was not removed, the log is from another directory, so restore the whole directory", c.opts.NodeID, c.ClusterID())
	case !listed || dir != c.opts.DirectoryID:
		return fatalf(ReasonNotMember, "the metadata log in this directory lists node %d as %s, but this directory's id is %s: "+
			"the log was copied from another directory; restore the whole directory", c.opts.NodeID, c.describeMember(members), rpc.FormatUUID(c.opts.DirectoryID))
	}
	ids := slices.Sorted(maps.Keys(members))
	if len(members) > 1 && c.opts.RaftListen == "" {
		return fatalf(ReasonUnwanted, "the data directory belongs to a member of cluster %s, which has nodes %s; "+
			"start it with 'chronik-server raft-cluster'", c.ClusterID(), idList(ids))
	}
	if len(ids) == 0 {
		return nil // the leader has not sent the log yet
	}
	if id := c.identity(); len(members) == 1 && len(id.InitialVoters) == 1 && !id.Joined && id.Generation <= 1 && len(c.opts.Peers) > 0 {
		return fatalf(ReasonUnwanted, "the data directory belongs to the single-node cluster %s, which has none of the nodes in --peers; "+
			"use another --data-dir to bootstrap a cluster with them, or start this node without --peers and add them with --join", c.ClusterID())
	}
	c.findAddresses(members)
	if slices.ContainsFunc(c.opts.Peers, func(p Peer) bool { return !slices.Contains(ids, p.ID) }) {
		c.log.Warn("cluster members differ from --peers; using --peers only for addresses", "node", c.opts.NodeID,
			"members", idList(ids), "node_and_peers", idList(c.opts.initialVoters()))
	}
	c.book.SetMembers(members)
	return nil
}

// describeMember describes this node's entry in members, for an error message.
func (c *Cluster) describeMember(members map[int32][16]byte) string {
	if dir, ok := members[c.opts.NodeID]; ok {
		return "a member with directory " + rpc.FormatUUID(dir)
	}
	return "a non-member"
}

// brokersChanged copies the addresses of registered brokers into the address book. On the controller it also
// logs the brokers' state changes.
func (c *Cluster) brokersChanged(from, img *metadata.Image) {
	if slices.Equal(from.Brokers(), img.Brokers()) {
		return
	}
	// Log only what has happened since this node became the controller. A start replays
	// the metadata log, and the changes in it were logged when they happened.
	if first := c.ctl.ImageAtStart(); first != nil && img.Index() > first.Index() {
		if from.Index() < first.Index() {
			from = first
		}
		c.logBrokerChanges(from, img)
	}
	entries := make(map[int32]rpc.Registration)
	for _, b := range img.Brokers() {
		if b.Awaited() {
			c.expectBroker(b)
			continue
		}
		entries[b.ID] = rpc.Registration{Entry: rpc.Entry{Address: b.RaftAddr, Directory: b.Identity()}, Incarnation: b.Incarnation, Epoch: b.Epoch}
	}
	c.book.SetRegistered(entries)
	if own := img.Broker(c.opts.NodeID); own != nil && own.Incarnation == c.opts.Incarnation {
		c.book.SetLogged(nil) // the addresses found in the log at startup are now out of date
	}
}

// logBrokerChanges logs a line for each broker that was registered, fenced or unfenced.
func (c *Cluster) logBrokerChanges(from, img *metadata.Image) {
	level := slog.LevelInfo
	if len(img.Brokers()) == 1 {
		level = slog.LevelDebug // a single node logs its own start and shutdown, and the controller warns of other causes
	}
	for _, b := range img.Brokers() {
		old := from.Broker(b.ID)
		var what string
		switch {
		case old == nil || old.Epoch != b.Epoch:
			what = "broker registered"
		case old.Fenced && !b.Fenced:
			what = "broker unfenced"
		case !old.Fenced && b.Fenced:
			what = "broker fenced"
		case !old.InControlledShutdown && b.InControlledShutdown:
			what = "broker is shutting down"
		default:
			continue
		}
		was := int64(-1)
		if old != nil {
			was = old.Epoch
		}
		c.log.Log(context.Background(), level, what, "broker", b.ID, "broker_epoch", b.Epoch, "broker_epoch_before", was, "index", img.Index(),
			"leads", img.BrokerPartitionCount(b.ID, metadata.RoleLeader))
	}
}
