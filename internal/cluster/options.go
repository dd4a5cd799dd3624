package cluster

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	mrand "math/rand/v2"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Peer is another node in --peers: its id and the address of its Raft port.
type Peer struct {
	ID      int32
	Address string // host:port
}

// LogEnd describes the end of a replica's log.
type LogEnd = controller.LogEnd

// Identity is what the data directory records about its cluster. It is empty until the node has bootstrapped or
// joined a cluster.
type Identity struct {
	ClusterID string
	// InitialVoters are the nodes that bootstrapped the cluster, sorted by node id.
	InitialVoters []metadata.InitialVoter
	// Generation increases with every quorum recovery.
	Generation uint64
	// Joined is set if this data directory joined an existing cluster instead of bootstrapping it.
	Joined bool
	// ForkedFrom are the ids that the cluster had before it was forked. Early entries of the metadata log carry them.
	ForkedFrom []string

	networkID string // the id by which members recognize each other (func networkID); set by setIdentity
}

// Health is the state that the broker's heartbeats report. Heartbeats must stop when the disk or the listener
// is dead, or they would keep a broker in service that cannot serve clients.
type Health struct {
	// Err, if not nil, suppresses the heartbeat. The session expires unless the error clears.
	Err error
	// Storage is the state of the data directories.
	Storage clusterv1.Storage
	// Flush is the disk's current flush latency.
	Flush time.Duration
	// FailedDirectories are the data directories that have failed.
	FailedDirectories [][16]byte
}

// Options configures a Cluster. DirectoryID, Incarnation, SaveIdentity, FS and Path are required. A node with
// Peers or Join also requires RaftAddr and RaftListen.
type Options struct {
	// NodeID is --node-id, 0 or more.
	NodeID int32
	// DirectoryID is generated once per data directory. A wiped disk gets a new id, and has no vote.
	DirectoryID [16]byte
	// KeptDirectories are the IDs of the node's other data directories. They keep their replicas when the node
	// replaces a lost disk.
	KeptDirectories [][]byte
	// Incarnation is generated at each start of the process.
	Incarnation [16]byte
	// Identity is the cluster identity stored in the data directory.
	Identity Identity
	// SaveIdentity makes an Identity durable before it returns.
	SaveIdentity func(Identity) error

	// NoteEpoch durably records the broker epoch of a registration in the data directories. Default: it does
	// nothing.
	NoteEpoch func(epoch int64) error

	// Peers are the other nodes in --peers, and Listed is set if --peers includes this node too. Without Peers
	// and Join, the node is a single-node cluster.
	Peers  []Peer
	Listed bool
	// Join are addresses (host:port) of members of the cluster that this node joins if it belongs to none yet.
	Join []string
	// JoinAwaitAll delays the bootstrap until a node has responded at every address of Join. Without it, an
	// address whose name does not exist or whose port is closed does not delay the bootstrap.
	JoinAwaitAll bool
	// ClusterID, if set, is the id of the cluster that this node bootstraps or joins.
	ClusterID string
	// Seeders supply the metadata with which a cluster that this node bootstraps starts.
	Seeders []Seeder
	// Proposal is the initial metadata (seed.go) that this node proposes for a new cluster, or nil. The other
	// initial voters may fetch it.
	Proposal *metadata.Image
	// ReplaceDisk is set if this node was a member and has lost its disk. It makes a node with Peers join the
	// existing cluster instead of bootstrapping one.
	ReplaceDisk bool
	// ReplaceDiskAuto lets the node replace a lost disk if it finds a cluster, and bootstrap if it finds none.
	ReplaceDiskAuto bool
	// Roles is the value of process.roles.
	Roles metadata.Roles
	// Voters returns the current value of raft.voters, the desired number of voters, or 0 if that property is
	// not set. Default: always 0.
	Voters func() int
	// RaftAddr is where other nodes reach this node's Raft port (host:port); empty when it has none.
	RaftAddr string
	// RaftListen is the address (host:port) to which the Raft port is bound. If it is empty, the node has no
	// Raft port, which is allowed only without Peers and Join.
	RaftListen string
	// Network creates listeners and connections. Default rpc.TCP.
	Network rpc.Network
	// Authorizer is the digest of the authorizer's settings, which should be equal on all nodes. It is empty
	// without an authorizer.
	Authorizer string
	// Security holds the TLS settings of the Raft port. If it is nil, connections between nodes are plaintext.
	Security *rpc.Security
	// NewNodes lists the hosts from which nodes may join, or return after a move. It applies only if Security
	// is set.
	NewNodes map[int32][]string
	// Expected lists the addresses of an import's other nodes. With TLS, they may call before this node has metadata.
	Expected []Peer
	// Version is this program's release, which the node reports in handshakes.
	Version string

	// Path is the directory of the metadata log, <data>/__raft_metadata-0, on the file system FS.
	FS   vfs.FS
	Path string
	// OpenStores opens the log, the vote and the snapshots below Path. Default raftstore.OpenBolt.
	OpenStores raftstore.Opener
	// MakeRoom is called when the disk is full. It frees space if it can, and reports whether to retry the
	// write. Default: no retry.
	MakeRoom func() bool

	// NewID generates topic ids, and Intn randomizes partition placement. Default: both are random.
	NewID func() [16]byte
	Intn  func(n int) int

	// This node's static unclean.leader.election.enable, min.insync.replicas and default.replication.factor;
	// the last two are 0 if unset. The controller uses them where the cluster metadata has no value.
	UncleanElection   bool
	MinInsyncReplicas int32
	ReplicationFactor int32
	// DeletionDisabled makes this node reject the deletion of topics while it is the controller.
	DeletionDisabled bool
	// FixedReplication names the internal topics whose replication factor is configured. The controller adds replicas to
	// the others as the cluster grows.
	FixedReplication []string

	// AutoBalance is the static cluster.balance.auto; nil if it is not set.
	AutoBalance *bool
	// TopicDefaults returns the configuration of a topic without overrides. If it is nil, config.DefaultTopic
	// applies.
	TopicDefaults func() config.Topic
	// CopyRate returns the current replica.copy.rate. Default: 0.
	CopyRate func() int64
	// DiskUsage reports the usage of this node's volume and the sizes of its logs to the balancer. It fails
	// while they are unknown. Default: an empty response.
	DiskUsage func(*clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error)

	// LogEnd returns the end of this node's log of a partition. Default: every log is reported as failed.
	LogEnd func(topic metadata.ID, partition int32) LogEnd

	// HighWatermark returns the high watermark of a partition that this node leads, or -1. Default: always -1.
	HighWatermark func(topic metadata.ID, partition int32) int64

	// Backlogs serves a request for consumer lag. Default: an empty response.
	Backlogs func(*clusterv1.BacklogsRequest) *clusterv1.BacklogsResponse

	// Quotas are the client quotas. The controller checks the creation and deletion of partitions against them.
	// Default: none.
	Quotas *quota.Quotas
	// Clock supplies the timestamps of metadata log entries. Default clock.Wall.
	Clock clock.Clock
	// Logger gets a line for every event of interest to an operator. Default: none.
	Logger *slog.Logger
	// Registerer registers the metrics. Default: they are not exported.
	Registerer prometheus.Registerer
	// Health is called before each heartbeat. Default: always healthy.
	Health func() Health
	// Problems returns the health problems of the whole node. It may be nil.
	Problems func() []problem.Problem

	Timing Timing
	Limits Limits
}

// Timing holds the configurable timeouts and intervals. Zero values take the defaults.
type Timing struct {
	// Heartbeat is how long a follower waits for the leader before it starts an election, randomized up to
	// twice that. Default 200 ms; use 1 s for links slower than 30 ms.
	Heartbeat time.Duration
	// Election is how long a candidate waits for votes. It must be at least Heartbeat. Default 200 ms, or
	// Heartbeat if that is longer.
	Election time.Duration
	// Lease is how long the Raft leader treats a silent follower as merely late. Only after that does the
	// silence start to count toward a step-down (package raftrpc). It must not exceed Heartbeat. Default 160
	// ms.
	Lease time.Duration
	// Commit is Raft's CommitTimeout: how often an idle leader sends its commit index to the followers. It
	// matters when a follower has missed the announcement of a commit and no further entry follows. 2*Commit +
	// Beat must be less than Session, or a broker whose connection broke briefly loses its lease
	// (Cluster.Lease). Default 100 ms.
	Commit time.Duration
	// SnapshotInterval is how often the snapshot threshold is checked. Default 30 s.
	SnapshotInterval time.Duration

	// Beat is the interval between broker heartbeats (broker.heartbeat.interval.ms). Default 100 ms.
	Beat time.Duration
	// Session is how long a broker may be silent before it is fenced (broker.session.timeout.ms). Default 450
	// ms.
	Session time.Duration

	// StorageStall is how long a write to the metadata log may take before a leader steps down, if the other
	// voters' disks are faster (raft.storage.stall.timeout.ms). Default 300 ms.
	StorageStall time.Duration
	// DiskStall is how long a write may take before the process exits (disk.stall.timeout.ms). Default 10 s.
	DiskStall time.Duration

	// Registration is how long another live process may hold this node id before Register fails
	// (initial.broker.registration.timeout.ms). Default 60 s.
	Registration time.Duration
	// CatchUp is how long Submit waits for the local image after the controller has responded. Default 1 s.
	CatchUp time.Duration

	// LogEnds is how long a partition leader election waits for offline replicas that may have more records.
	// Default 30 s.
	LogEnds time.Duration
	// LeaderCheck is how often the controller looks for partitions that are not led by their preferred replica
	// (leader.imbalance.check.interval.seconds). A negative value disables the check. Default 10 s.
	LeaderCheck time.Duration
}

// Limits holds the configurable sizes and thresholds. Zero values take the defaults.
type Limits struct {
	// SnapshotEntries is the number of new entries that triggers a snapshot. Default 8192.
	SnapshotEntries uint64
	// SnapshotBytes is the size of new entries that triggers a snapshot. Default 64 MiB.
	SnapshotBytes int64
	// TrailingEntries is how many entries a snapshot leaves in the log, unless they exceed SnapshotBytes.
	// Default 10240.
	TrailingEntries uint64
	// EntryBytes limits the size of an entry. Default 1 MiB.
	EntryBytes int
	// DefaultPartitions is the partition count of a topic that is created without one. Default 1.
	DefaultPartitions int32
	// Imbalance is the percentage of a broker's preferred partitions that may have another leader before the
	// controller moves their leadership back (leader.imbalance.per.broker.percentage). A negative value means
	// 0. Default 10.
	Imbalance int
}

func (o *Options) setDefaults() {
	if o.Network == nil {
		o.Network = rpc.TCP{}
	}
	if o.OpenStores == nil {
		o.OpenStores = raftstore.OpenBolt
	}
	if o.Quotas == nil {
		o.Quotas = quota.New(quota.Options{})
	}
	if o.Clock == nil {
		o.Clock = clock.Wall{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	if o.NewID == nil {
		o.NewID = randomID
	}
	if o.Intn == nil {
		o.Intn = mrand.IntN
	}
	if o.Voters == nil {
		o.Voters = func() int { return 0 }
	}
	if o.NoteEpoch == nil {
		o.NoteEpoch = func(int64) error { return nil }
	}
	if o.LogEnd == nil {
		o.LogEnd = func(metadata.ID, int32) LogEnd { return LogEnd{Failed: true} }
	}
	if o.CopyRate == nil {
		o.CopyRate = func() int64 { return 0 }
	}
	if o.DiskUsage == nil {
		o.DiskUsage = func(*clusterv1.DiskUsageRequest) (*clusterv1.DiskUsageResponse, error) {
			return &clusterv1.DiskUsageResponse{}, nil
		}
	}
	if o.HighWatermark == nil {
		o.HighWatermark = func(metadata.ID, int32) int64 { return -1 }
	}
	if o.Health == nil {
		o.Health = func() Health { return Health{Storage: clusterv1.Storage_STORAGE_OK} }
	}
	t := &o.Timing
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{
		{&t.Heartbeat, 200 * time.Millisecond},
		{&t.Election, max(200*time.Millisecond, t.Heartbeat)},
		{&t.Lease, 160 * time.Millisecond},
		{&t.Commit, 100 * time.Millisecond},
		{&t.SnapshotInterval, 30 * time.Second},
		{&t.Beat, 100 * time.Millisecond},
		{&t.Session, 450 * time.Millisecond},
		{&t.StorageStall, 300 * time.Millisecond},
		{&t.DiskStall, 10 * time.Second},
		{&t.Registration, 60 * time.Second},
		{&t.CatchUp, time.Second},
		{&t.LogEnds, 30 * time.Second},
		{&t.LeaderCheck, 10 * time.Second},
	} {
		if *d.field == 0 {
			*d.field = d.value
		}
	}
	l := &o.Limits
	setDefault(&l.SnapshotEntries, 8192)
	setDefault(&l.SnapshotBytes, 64<<20)
	setDefault(&l.TrailingEntries, 10240)
	setDefault(&l.EntryBytes, 1<<20)
	setDefault(&l.DefaultPartitions, 1)
	setDefault(&l.Imbalance, 10)
}

func randomID() (id [16]byte) {
	_, _ = rand.Read(id[:]) // never fails: crypto/rand crashes the process instead
	return id
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (o *Options) check() error {
	switch {
	case o.NodeID < 0:
		return fmt.Errorf("cluster: node id %d is invalid; it must be at least 0", o.NodeID)
	case o.DirectoryID == [16]byte{}, o.Incarnation == [16]byte{}:
		return fmt.Errorf("cluster: the directory id and the incarnation id must be set")
	case o.FS == nil, o.Path == "":
		return fmt.Errorf("cluster: a file system and a path for the metadata log must be set")
	case o.SaveIdentity == nil:
		return fmt.Errorf("cluster: SaveIdentity must be set")
	case len(o.Peers)+len(o.Join) > 0 && (o.RaftListen == "" || o.RaftAddr == ""):
		return fmt.Errorf("cluster: a node with peers requires a Raft port (--raft-addr)")
	case o.Timing.Lease > o.Timing.Heartbeat:
		return fmt.Errorf("cluster: the leader's lease (%s) must not be longer than the heartbeat timeout (%s)", o.Timing.Lease, o.Timing.Heartbeat)
	case o.Timing.Election < o.Timing.Heartbeat:
		return fmt.Errorf("cluster: the election timeout (%s) must not be shorter than the heartbeat timeout (%s)", o.Timing.Election, o.Timing.Heartbeat)
	case o.Timing.Session <= o.Timing.Beat:
		return fmt.Errorf("cluster: the session timeout (%s) must be longer than the heartbeat interval (%s)", o.Timing.Session, o.Timing.Beat)
	}
	seen := map[int32]bool{o.NodeID: true}
	for _, p := range o.Peers {
		if p.ID < 0 || seen[p.ID] {
			return fmt.Errorf("cluster: peer %d@%s: every node needs a unique id of at least 0", p.ID, p.Address)
		}
		seen[p.ID] = true
	}
	return nil
}

// joins reports whether this node can only join a cluster, and never bootstraps one.
func (o *Options) joins() bool {
	if o.Roles == metadata.BrokerOnly {
		return true
	}
	if len(o.Peers) > 0 || o.Listed {
		return o.ReplaceDisk
	}
	return len(o.Join) > 0
}

// mayReplaceDisk reports whether this node may replace a member whose disk is lost.
func (o *Options) mayReplaceDisk() bool { return o.ReplaceDisk || o.ReplaceDiskAuto }

// initialVoters returns the sorted ids of this node and its peers.
func (o *Options) initialVoters() []int32 {
	ids := []int32{o.NodeID}
	for _, p := range o.Peers {
		ids = append(ids, p.ID)
	}
	slices.Sort(ids)
	return ids
}
