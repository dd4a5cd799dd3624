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

// NoNode stands where a node is not known. 0 is an id like any other.
const NoNode = rpc.NoNode

// Cluster is this node as a member of its cluster: its copy of the metadata log,
// the controller when this node leads, and this node's registration and session
// as a broker.
//
// The order of a start is New, Subscribe, Listen, Run (on a goroutine of its
// own); then Register when the logs are recovered, and Serve when the listeners
// are open. The order of a stop is Drain, then the end of Run's context.
type Cluster struct {
	o   Options
	log *slog.Logger
	m   *metrics

	warnings logging.Limiter

	book   *rpc.Book
	peers  *rpc.Peers
	server *rpc.Server // nil before Listen, and without a Raft port

	images    *images
	ctl       *loop.Loop
	balancer  *balancer.Balancer
	member    *member
	leader    *leaderView
	lifecycle *lifecycle
	seq       *sequences

	foreign foreignPeers

	seeds        *seeds
	kafkaCallers sync.Map // node id to its *clusterv1.Hello

	restoreCallers sync.Map // node id to its *clusterv1.RestoreOffer_Broker

	location  atomic.Pointer[location] // nil before locate, and without a Raft port
	relocated chan struct{}            // one token: location is to be saved

	admission admission
	leaving   sync.Map // node id to the time.Time when takeVote demoted it

	id          atomic.Pointer[Identity]           // nil while pristine
	metFounders atomic.Pointer[[]metadata.Founder] // set when a pristine node has met all other founders
	formed      chan struct{}                      // closed when id is set

	ownDivergence chan ownDivergence // capacity 1

	began    time.Time
	touched  atomic.Int64 // when after began this node was in touch with the others last; see touch.go
	bypassed atomic.Int64 // when after began a peer last reported a Raft leader that this node does not hear
	reads    quorumReads

	callMetrics      *rpc.Metrics
	transportMetrics *raftrpc.Metrics
	storeMetrics     *raftstore.Metrics

	runCtx context.Context // ends when Run stops, and with it every wait in Submit, Register and Quorum
	endRun context.CancelFunc
	fatals chan error // the first one ends Run
	ran    atomic.Bool
}

// New checks the options and makes a Cluster. It starts nothing and opens no file.
func New(o Options) (*Cluster, error) {
	o.setDefaults()
	if err := o.check(); err != nil {
		return nil, err
	}
	if id := o.Identity.ClusterID; id != "" && o.ClusterID != "" && id != o.ClusterID {
		return nil, fatalf(ReasonUnwanted, "cluster.id is %s, but the data directory belongs to cluster %s; correct cluster.id or --data-dir", o.ClusterID, id)
	}
	c := &Cluster{
		o: o, log: o.Logger, m: newMetrics(o.Registerer), warnings: logging.Limiter{Every: logEvery},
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
	c.callMetrics = rpc.NewMetrics(o.Registerer)
	c.peers = rpc.NewPeers(rpc.PeersOptions{Network: o.Network, Book: c.book, Logger: o.Logger, Metrics: c.callMetrics, Security: o.Security, OnGone: c.onGone})
	c.seeds = &seeds{c: c}
	if o.Identity.ClusterID == "" {
		c.seeds.image.Store(o.Seed)
	}
	c.o.Seed = nil // it can be large
	c.ctl = c.newLoop()
	c.balancer = c.newBalancer()
	c.lifecycle = newLifecycle(c)
	c.member = &member{
		o: &c.o, log: c.log, m: c.m, ctl: c.ctl, leader: c.leader, images: c.images, checkImage: c.checkClusterID, serverID: c.serverID, fatal: c.fail, setMembers: c.setMembers, campaignAtOnce: c.campaignAtOnce,
		heard: c.peers.Heard, probe: c.probe, restarts: make(chan restart, 1), late: lateWrites{token: make(chan struct{}, 1)},
	}
	if o.Identity.ClusterID != "" {
		c.setIdentity(o.Identity)
	}
	c.watchRaft(o.Registerer)
	return c, nil
}

// Listen binds the Raft port, so that a port in use is noticed before anything else
// is started. Nothing is served before Run. A node without a Raft port need not call it.
func (c *Cluster) Listen(ctx context.Context) error {
	if c.o.RaftListen == "" {
		return nil
	}
	s, err := rpc.Listen(ctx, rpc.ServerOptions{
		Address: c.o.RaftListen, Network: c.o.Network, Book: c.book, Peers: c.peers, Logger: c.log,
		Metrics: c.callMetrics, Security: c.o.Security,
	})
	if err != nil {
		return err
	}
	c.server = s
	clusterv1.RegisterClusterServer(s, service{c: c})
	clusterv1.RegisterObserveServer(s, service{c: c})
	clusterv1.RegisterBalanceServer(s, balanceService{c: c})
	clusterv1.RegisterSeedsServer(s, c.seeds)
	adminv1.RegisterRelayServer(s, relayService{c: c})
	return nil
}

// SetNewNodes takes the place of Options.NewNodes.
func (c *Cluster) SetNewNodes(hosts map[int32][]string) { c.book.SetNewcomers(hosts) }

// Addr is where the Raft port is bound; nil before Listen, and without one.
func (c *Cluster) Addr() net.Addr {
	if c.server == nil {
		return nil
	}
	return c.server.Addr()
}

// Close gives back what Listen took, if Run is never called.
func (c *Cluster) Close() error {
	c.endRun()
	if c.server != nil {
		return c.server.Close()
	}
	return nil
}

// Subscribe calls s with every new image, from one goroutine. Subscribers are called
// in the order in which they subscribed. Subscribe must be called before Run. The first
// image that s gets is the one that holds this node's registration, with all of it in
// the delta, so that no subscriber acts on a half-replayed log.
func (c *Cluster) Subscribe(s metadata.Subscriber) {
	c.images.subscribers = append(c.images.subscribers, s)
}

// Image is the newest metadata that this node's subscribers have seen.
// It is never nil, and its index never falls.
func (c *Cluster) Image() *metadata.Image { return c.images.current.Load() }

// Leader is the Raft leader as this node knows it, and the term; NoNode if none is known.
func (c *Cluster) Leader() (node int32, term uint64) {
	node, term, _ = c.leader.get()
	return node, term
}

// ClusterID is empty until the cluster is formed.
func (c *Cluster) ClusterID() string { return c.identity().ClusterID }

func (c *Cluster) networkID() string { return c.identity().networkID }

// Run forms or rejoins the cluster and takes part in it until ctx ends. It
// returns when everything it started has ended: nil after ctx, else the error
// for which the process must end, a *FatalError in most cases.
func (c *Cluster) Run(ctx context.Context) error {
	if c.ran.Swap(true) {
		return errors.New("cluster: Run was called twice")
	}
	if c.server == nil && c.o.RaftListen != "" {
		if err := c.Listen(ctx); err != nil {
			return err
		}
	}
	defer c.endRun()
	if err := c.checkMark(); err != nil {
		return errors.Join(err, c.Close())
	}
	if err := c.seeds.restore(); err != nil { // before a handshake can report that there is none
		return errors.Join(err, c.Close())
	}
	c.loadNamedNodes()
	// The port must outlive everything that answers on it, and the publisher everything
	// that publishes, so both have a context of their own and end last.
	last, stop := context.WithCancel(context.WithoutCancel(ctx))
	var outer sync.WaitGroup
	outer.Go(func() { c.images.run(last, c.brokersChanged) })
	if c.server != nil {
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
	// The guard turns the first fatal error into the end of ctx. It ends with this call.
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
	// A fatal error is the reason why everything else ended, so it is the one to return.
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

// fail ends Run with err. It does not block.
func (c *Cluster) fail(err error) {
	select {
	case c.fatals <- err:
	default: // another reason came first
	}
}

// open opens the stores and makes the transport.
func (c *Cluster) open() error {
	t := c.o.Timing
	stores, err := c.o.OpenStores(raftstore.Options{
		FS: c.o.FS, Dir: c.o.Path, Clock: c.o.Clock, Logger: c.log, Metrics: c.storeMetrics,
		WriteDeadline: t.StorageStall, HardDeadline: t.DiskStall,
		OnWrite: c.member.onWrite, OnLate: c.member.late.add, OnStall: c.member.onStall, OnDrained: c.member.onDrained,
		MakeRoom: c.o.MakeRoom,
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
		Book: c.book, Peers: c.peers, FS: c.o.FS, Spool: filepath.Join(c.o.Path, "spool"), Logger: c.log,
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

// formAndRun forms the cluster if it is not formed, then runs this node's parts.
//
// The parts end in the reverse order of their dependence: first the goroutines that
// send something to the controller, then raft (which transfers leadership before it
// stops), then the controller.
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

	// parts send commands and heartbeats to the controller, so they end before core.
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
	parts.Go(func() { c.keepNotes(ctx) })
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

// watchOwnDivergence ends Run when the controller on this node finds that its own image
// differs from the majority's.
func (c *Cluster) watchOwnDivergence(ctx context.Context) {
	select {
	case <-ctx.Done():
	case d := <-c.ownDivergence:
		c.fail(c.divergenceError(ctx, d.index, d.other))
	}
}

// checkClusterID returns an error if an image is that of another cluster than the data directory.
func (c *Cluster) checkClusterID(img *metadata.Image) error {
	id := c.identity()
	if theirs := img.ClusterID(); theirs != "" && theirs != id.ClusterID && !slices.Contains(id.ForkedFrom, theirs) {
		return fatalf(ReasonNotMember, "the metadata log belongs to cluster %s, but meta.properties in this directory has cluster %s: "+
			"files of two nodes were mixed; restore the whole directory", theirs, id.ClusterID)
	}
	return nil
}

// setMembers takes the members and their directories from the Raft configuration of a
// new instance. It returns an error if this node is not one of them.
func (c *Cluster) setMembers(conf raft.Configuration) error {
	members := make(map[int32][16]byte)
	for _, s := range conf.Servers {
		node, dir, err := raftrpc.ParseAddress(s.Address)
		if err != nil {
			return fatalf(ReasonStorage, "invalid Raft configuration in this directory: %w", err)
		}
		members[node] = dir
	}
	if dir, ok := members[c.o.NodeID]; (!ok || dir != c.o.DirectoryID) && !c.identity().Joined { // one that has joined may have a part of the log only
		return fatalf(ReasonNotMember, "the metadata log in this directory lists node %d as %s, but this directory's id is %s: "+
			"the log was copied from another directory; restore the whole directory", c.o.NodeID, c.describeMember(members), rpc.FormatUUID(c.o.DirectoryID))
	}
	ids := slices.Sorted(maps.Keys(members))
	if len(members) > 1 && c.o.RaftListen == "" {
		return fatalf(ReasonUnwanted, "the data directory belongs to a member of cluster %s, which has nodes %s; "+
			"start it with 'chronik-server raft-cluster'", c.ClusterID(), idList(ids))
	}
	if len(ids) == 0 {
		return nil // the leader has not sent the log yet
	}
	if id := c.identity(); len(members) == 1 && len(id.Founders) == 1 && !id.Joined && id.Generation <= 1 && len(c.o.Peers) > 0 {
		return fatalf(ReasonUnwanted, "the data directory belongs to the single-node cluster %s, which has none of the nodes in --peers; "+
			"use another --data-dir to bootstrap a cluster with them, or start this node without --peers and add them with --join", c.ClusterID())
	}
	c.findAddresses(members)
	if slices.ContainsFunc(c.o.Peers, func(p Peer) bool { return !slices.Contains(ids, p.ID) }) {
		c.log.Warn("cluster members differ from --peers; using --peers only for addresses", "node", c.o.NodeID,
			"members", idList(ids), "node_and_peers", idList(c.o.founders()))
	}
	c.book.SetMembers(members)
	return nil
}

// describeMember says what the members hold about this node.
func (c *Cluster) describeMember(members map[int32][16]byte) string {
	if dir, ok := members[c.o.NodeID]; ok {
		return "a member with directory " + rpc.FormatUUID(dir)
	}
	return "a non-member"
}

// brokersChanged copies the addresses of registered brokers into the address book. On
// the controller it also logs what has become of the brokers.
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
		e := rpc.Registration{Entry: rpc.Entry{Address: b.RaftAddr}, Incarnation: b.Incarnation, Epoch: b.Epoch}
		if len(b.Directories) == 1 {
			e.Directory = b.Directories[0]
		}
		entries[b.ID] = e
	}
	c.book.SetRegistered(entries)
	if own := img.Broker(c.o.NodeID); own != nil && own.Incarnation == c.o.Incarnation {
		c.book.SetLogged(nil) // what this process has found at its start is older than its registration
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
