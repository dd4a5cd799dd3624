// Package node is the composition root. It builds every part of a broker from a configuration, starts the parts
// in an order that never exposes a half-ready node to clients, and stops them in reverse order.
//
// # Startup order
//
//  1. The ports are bound, so that a port conflict is detected before anything else starts. From here on the
//     admin port responds. Connections to the Kafka port wait a few seconds, and are closed if the node is
//     still not ready.
//  2. The metadata directory is locked and its identity is read. With kafka.import, a Kafka directory is converted first.
//  3. Concurrently, the logs are recovered, and the Raft node bootstraps or rejoins its cluster and catches up.
//  4. The broker registers in the fenced state, and formats new data directories. The partitions are reconciled
//     with the image that contains the registration.
//  5. The heartbeats request unfencing.
//  6. When the node's own image shows the broker as unfenced, the Kafka port is served and /readyz returns 200.
//
// # Shutdown order
//
// Raft leadership is transferred. The broker is fenced while it still responds, so that clients learn of the
// shutdown and find the new leaders. Then the listener drains, the coordinators and partitions stop, the logs
// are flushed and closed, and Raft stops. The clean shutdown marker is written last, and only if every step
// succeeded.
package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/logdirs/moves"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/sysmon"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/registry/loss"
	"github.com/chronik-stream/chronik/internal/relay"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/replication"
	"github.com/chronik-stream/chronik/internal/replication/repair"
	"github.com/chronik-stream/chronik/internal/rpc"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// drainTimeout bounds how long a stop waits until the other brokers know of it, closeTimeout
// how long it flushes, and stopTimeout the whole stop: a part that does not end must not prevent
// a new start of the node.
const (
	drainTimeout = 5 * time.Second
	closeTimeout = 30 * time.Second
	stopTimeout  = time.Minute
)

// Node is one broker of a cluster.
type Node struct {
	cfg     *config.Config // the configuration at the start
	live    *config.Live   // cfg with the changes made at run time
	env     Env
	log     *slog.Logger
	loggers *logging.Loggers
	audit   *audit.Log
	life    lifecycle

	net           network
	authorization *acl.Settings               // nil without an authorizer
	users         []*metadata.ScramCredential // initial.users
	memory        *memory.Account             // of the memory that clients make this node hold
	quotas        *quota.Quotas               // of clients

	dir     *dataDirectory
	notes   *registrationNotes
	layout  datadir.Layout
	reserve *datadir.Reserve // of the metadata directory
	watch   *vfs.Watch       // of the metadata directory

	cluster  *cluster.Cluster
	unclean  *uncleanElections
	dirs     *logdirs.Manager
	storage  *storage.Directories
	mover    *moves.Mover
	anchor   *sysmon.Anchor // nil unless the node tunes the runtime
	replicas *replica.Manager
	fetchers *replication.Fetchers
	repairer *repair.Repairer
	relay    *relay.Relay
	groups   *binding.Groups
	txns     *binding.Transactions
	broker   *broker.Broker
	listener *listener.Listener

	stores   objectStores
	mirrors  mirroring
	shares   shareGroups
	registry schemaRegistry
}

// network has the node's ports and their TLS settings.
type network struct {
	replays      kerberos.Replays // of all GSSAPI listeners
	ports        []*clientPort    // in the order of the configuration
	secured      []securedPort    // those of all ports with TLS
	certificates chan struct{}    // has a token when properties have changed, so that keys and certificates are read again
	advertised   config.Endpoint  // of the listener for brokers
	raft         *rpc.Security    // of the Raft port; nil: it is plaintext
	raftAtStart  *tls.Config      // the stores with which this process has joined the cluster
	raftHost     string           // by which other nodes reach the Raft port
	admin        *adminhttp.Server
	adminTLS     func() *tls.Config // nil: plaintext
}

// lifecycle is the state of one run of a node.
type lifecycle struct {
	incarnation [16]byte // drawn at the start
	components  []component
	parts       *parts
	placeable   chan struct{}          // closed when the controller knows the new data directories, so that logs can be placed
	reconciled  atomic.Bool            // the partitions have been reconciled with the metadata once
	phase       atomic.Pointer[string] // the step of the start that is in progress; "" when the node is ready
	epoch       int64                  // the broker epoch of this run, 0 before it is registered
	storageErr  atomic.Pointer[error]  // why the data directory has failed
}

// Run runs a node until ctx ends or a part of it fails. It returns nil after a clean stop, when every goroutine that it
// started has ended. There are two exceptions. When the disk hangs, goroutines that wait for it cannot be ended, and Run
// returns at once with an error that wraps vfs.ErrHung. And a stop that takes longer than stopTimeout is given up. End the
// process after an error.
func Run(ctx context.Context, cfg *config.Config, env Env) error {
	env.setDefaults()
	layout, err := datadir.Survey(env.FS, cfg.MetadataDir, cfg.LogDirs, cfg.DiskStallTimeout)
	if err != nil {
		return mistake{err}
	}
	watch := vfs.NewWatch(env.FS, layout.Metadata, cfg.DiskStallTimeout)
	env.unwatchedFS, env.FS = env.FS, watch
	// This goroutine must never wait for the disk, not even to write a log line, so that it can return when the disk hangs. Everything
	// else runs on a second goroutine, and a third one watches the disk.
	ended, hung := make(chan error, 1), make(chan error, 1)
	go func() { ended <- run(ctx, cfg, env, layout, watch) }()
	watched, unwatch := context.WithCancel(context.Background()) // not ctx: a stop writes to the disk too
	defer unwatch()
	go func() { hung <- watch.Run(watched) }()
	select {
	case err := <-ended:
		unwatch()
		<-hung
		return err
	case err := <-hung:
		return fmt.Errorf("%w, and the node cannot continue without it; check the system log for disk errors, or raise disk.stall.timeout.ms "+
			"if the disk is just slow", err)
	}
}

func run(ctx context.Context, cfg *config.Config, env Env, layout datadir.Layout, watch *vfs.Watch) error {
	n := newNode(cfg, env)
	n.layout, n.watch = layout, watch
	n.setPhase("the ports are bound")
	if err := n.bind(ctx); err != nil {
		n.release()
		if errors.Is(err, errStoppedBeforeImport) {
			n.log.Info("stopped before the import", "node", cfg.NodeID)
			return nil
		}
		return err
	}
	defer n.closeStore()
	if err := n.build(ctx); err != nil {
		n.release()
		return err
	}
	return n.run(ctx)
}

// newNode returns a node that has opened nothing yet.
func newNode(cfg *config.Config, env Env) *Node {
	n := &Node{
		cfg: cfg, live: config.NewLive(cfg), env: env, log: env.Logger, loggers: logging.Of(env.Logger),
		life:          lifecycle{incarnation: newID(), parts: newParts(), placeable: make(chan struct{})},
		net:           network{certificates: make(chan struct{}, 1)},
		authorization: cfg.Rights(), quotas: newQuotas(cfg),
		unclean: &uncleanElections{clock: env.Clock, restored: map[partitionID]int32{}},
	}
	n.audit = audit.New(n.loggers.Logger("audit").With(auditLog))
	return n
}

// bind takes every port first, and then the data directory.
func (n *Node) bind(ctx context.Context) (err error) {
	if err := n.bindClients(ctx); err != nil {
		return err
	}
	if err := n.bindRegistry(ctx); err != nil {
		return err
	}
	if err := n.loadCertificates(); err != nil {
		return err
	}
	if n.net.admin, err = adminhttp.New(n.adminOptions(ctx)); err != nil {
		return bindError("admin", n.cfg.AdminAddr, "--admin-addr", "--admin-addr", err)
	}
	n.advertise(ctx)
	if err := n.convertKafka(ctx); err != nil {
		return err
	}
	if err := n.claimDirectories(); err != nil {
		return err
	}
	if err := n.dir.checkCluster(n.cfg.NodeID, n.cfg.Mode()); err != nil {
		return err
	}
	n.reserve = datadir.OpenReserve(n.env.FS, n.dir.path, n.loggers.Logger("storage"))
	n.notes = n.newRegistrationNotes()
	options := n.clusterOptions()
	if err := n.offerKafkaData(&options); err != nil {
		return err
	}
	n.offerRestore(&options)
	if n.cluster, err = cluster.New(options); err != nil {
		return err
	}
	if err := n.cluster.Listen(ctx); err != nil {
		return err
	}
	return n.removeCleanMarker()
}

// release closes everything that bind has opened, if the node never ran.
func (n *Node) release() {
	n.closePorts()
	if n.net.admin != nil {
		n.net.admin.Close()
	}
	if n.cluster != nil {
		n.cluster.Close()
	}
	if n.dir != nil {
		n.dir.lock.Close()
	}
}

func (n *Node) run(ctx context.Context) error {
	n.logPorts()
	n.logRaftPort()
	if n.net.admin.FellBack() {
		n.log.Warn("admin port is in use; using another port", "requested", n.cfg.AdminAddr, "admin", n.net.admin.Addr())
	} else {
		level := slog.LevelInfo // a cluster member may wait long for its peers before it logs "ready"
		if n.cfg.Mode() == config.Standalone {
			level = slog.LevelDebug
		}
		n.log.Log(ctx, level, "admin server started", "admin", n.net.admin.Addr())
	}
	n.warnOfAdminPort()
	if list := n.cfg.WithoutEffect(); len(list) > 0 {
		n.log.Warn("some configured properties have no effect", "properties", strings.Join(list, ", "),
			"advice", "run 'chronik-server config validate', or see docs/reference/configuration.md")
	}
	n.logRegistryPorts()
	n.startComponents(bound)

	err := n.start(ctx)
	if err == nil {
		select {
		case <-ctx.Done():
		case <-n.life.parts.failed:
			err = n.life.parts.err
		}
	}
	stopped := make(chan error, 1)
	clean := err == nil
	go func() { stopped <- n.stop(clean) }() // outlives run if a part does not end within stopTimeout
	select {
	case end := <-stopped:
		return errors.Join(err, end)
	case <-time.After(stopTimeout):
		return errors.Join(err, fmt.Errorf("the shutdown did not finish within %v; acknowledged records are on disk, and the next start recovers the rest", stopTimeout))
	}
}

// start brings the node from bound ports to ready. If parent ends first, it returns nil, because the stop that follows is a
// clean one.
func (n *Node) start(parent context.Context) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	go func() { // ends the start when a part fails
		select {
		case <-n.life.parts.failed:
			cancel(n.life.parts.err)
		case <-ctx.Done():
		}
	}()
	go n.watchQuorum(ctx)
	err := n.startSteps(ctx)
	switch {
	case err == nil || parent.Err() != nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, cluster.ErrStopped):
		// The cluster part has ended by itself, and its error says why.
		<-n.life.parts.failed
		return n.life.parts.err
	default:
		return err
	}
}

func (n *Node) startSteps(ctx context.Context) error {
	began := time.Now()
	n.setPhase("the logs are recovered")
	if err := n.dirs.Recover(ctx); err != nil {
		return err
	}
	if err := n.collectSchemaLoss(); err != nil {
		return err
	}
	n.startComponents(recovered)

	n.setPhase("the controller accepts the broker's registration")
	if err := n.notes.registering(); err != nil {
		return err
	}
	registration := n.registration()
	epoch, err := n.cluster.Register(ctx, registration)
	if err != nil {
		return err
	}
	if registration.SchemasLost {
		n.clearSchemaLoss()
	}
	if registration.TransactionsLost {
		n.clearTransactionLoss()
	}
	n.logInitialUsers()
	n.logRestore()
	n.warnOfGainedEffects()
	if err := n.checkAdministrators(); err != nil {
		return err
	}
	n.life.epoch = epoch
	n.dirs.Start(ctx, epoch)
	close(n.life.placeable)
	n.setPhase("the partitions are reconciled with the metadata")
	if err := n.replicas.SetStraysAside(n.cluster.Image()); err != nil {
		return err
	}
	if err := n.replicas.Wait(ctx); err != nil {
		return err
	}
	n.life.reconciled.Store(true)
	n.startComponents(reconciled)
	n.cluster.Serve()
	n.setPhase("the controller unfences the broker")
	if err := n.cluster.AwaitReady(ctx); err != nil {
		return err
	}
	n.startComponents(unfenced)
	close(n.registry.ready)
	n.setPhase("")
	n.log.Info("ready", "node", n.cfg.NodeID, "kafka", n.net.advertised.Addr(), "admin", n.net.admin.Addr(), "cluster_id", n.cluster.ClusterID(),
		"broker_epoch", epoch, "took", time.Since(began).Round(time.Millisecond))
	if n.env.Ready != nil {
		n.env.Ready(n)
	}
	return nil
}

// stop ends the parts. clean is true if nothing has failed so far.
func (n *Node) stop(clean bool) error {
	n.setPhase("the node has shut down")
	var errs []error
	var noted sync.WaitGroup
	if clean && n.life.epoch > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		err := n.notes.stopping(&noted)
		if err == nil {
			err = n.cluster.Drain(ctx)
		}
		if err != nil {
			n.log.Warn("other brokers may not know yet that this broker is shutting down", "error", err)
		}
		cancel()
	}
	n.broker.Close()
	n.interruptComponents()
	n.storage.EndSearches()
	errs = append(errs, n.life.parts.stopAbove("cluster"))

	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := n.dirs.Close(ctx)
	noted.Wait()
	if errors.Is(err, storage.ErrNotRecovered) {
		err, clean = nil, false // the start was cancelled before it had changed anything
	}
	errs = append(errs, err, n.life.parts.stopAbove("admin"))
	// A process that has not registered also writes the marker. An export needs it, and once a majority is exported, the
	// node can never register again. After a crash, the epoch is -1, so the controller still learns of that crash.
	if epoch := cmp.Or(n.life.epoch, n.dir.previousEpoch); clean && max(epoch, n.dir.registered.Epoch) > 0 && errors.Join(errs...) == nil {
		n.dirs.MarkClean(epoch)
		errs = append(errs, n.reserve.Room(func() error { return datadir.WriteCleanShutdown(n.dir.fs, n.dir.path, epoch) }))
	}
	n.dirs.Release()
	errs = append(errs, n.life.parts.stopAbove(""), n.dir.lock.Close())
	n.closePorts() // the listener has closed them, unless that never ran
	return errors.Join(errs...)
}

func (n *Node) closePorts() {
	for _, p := range n.net.ports {
		p.bound.Close()
	}
	for _, l := range n.registry.listeners {
		l.Close()
	}
}

func (n *Node) setPhase(s string) { n.life.phase.Store(&s) }

// registration describes this node for its registration as a broker.
func (n *Node) registration() cluster.Broker {
	store, storeError := n.registeredStore()
	directories, epochs := n.dirs.Registration()
	return cluster.Broker{
		Directories:   directories,
		Several:       n.storage.Several(),
		Listeners:     n.registeredListeners(),
		Rack:          n.cfg.Rack,
		Cordoned:      n.dirs.Cordoned(),
		PreviousEpoch: n.dir.previousEpoch,
		BootID:        n.dir.bootID,
		Store:         store,
		StoreError:    storeError,
		Registry:      len(n.cfg.RegistryListenerList) > 0,
		SchemasLost:   loss.Marked(n.dir.fs, n.dir.path),

		TransactionsLost: len(n.directoriesWithLostTransactions()) > 0,

		DirectoryEpochs: append([]int64{n.dir.registered.Epoch}, epochs...),
		Interrupted:     n.dir.registered.Begun,

		InitialUsers: n.users,
	}
}

// KafkaAddr is the address that the first listener for clients is bound to.
func (n *Node) KafkaAddr() string { return n.net.ports[0].bound.Addr().String() }

// Image is the newest metadata of this node.
func (n *Node) Image() *metadata.Image { return n.cluster.Image() }

// Replicas are the partitions of which this node has a replica.
func (n *Node) Replicas() *replica.Manager { return n.replicas }
