// Package broker handles Kafka requests. The apis table lists the supported APIs with their versions and
// handler kinds. Each API has its own file, which starts with what each version added. errors.go has the table
// that maps Go errors to Kafka error codes.
//
// # Handler kinds
//
//   - immediate: the handler returns the response and does not block.
//   - deferred: the handler returns before the response is ready and does not block. Any goroutine may send the
//     response.
//   - blocking: the handler runs on the connection's reader goroutine and may block. The connection's next
//     request starts after the response.
//   - raw: the handler decodes the request itself. Produce, Fetch and SaslAuthenticate are raw. Produce defers
//     its appends until the reader has no complete request left.
//
// # State and ownership
//
// A Broker holds no metadata: the Controller owns the image, replica.Manager the partitions, and binding.Groups
// the groups. The Broker owns the fetch sessions (guarded by their cache's mutex, which is held briefly), the
// block of producer ids (guarded by a mutex that is never held during an allocation), the set of authenticated
// connections, the cached all-topics responses, and its metrics. Each connection has a session object, owned by
// the connection's reader.
//
// # Goroutines
//
// Timers expire waiting requests and unused fetch sessions. A short-lived goroutine completes a waiting fetch
// that needs I/O, and another creates the internal topics of a streams group. A connection has one more while its
// batches wait for the zone relay.
package broker

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/broker/envelope"
	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/logdirs/moves"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/platform/sysmon"
	"github.com/chronik-stream/chronik/internal/platform/turns"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/relay"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
	"github.com/chronik-stream/chronik/internal/share/fetch"
	"github.com/chronik-stream/chronik/internal/share/sharelag"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Controller is the cluster's controller as a broker sees it.
type Controller interface {
	// Image returns the newest metadata this node has; never nil, immutable.
	Image() *metadata.Image
	// Submit sends a command to the active controller. It returns the response once this node's own image has
	// the changes. After an error there is no response, and the command may or may not have been applied.
	Submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error)
	// Unregister removes a dead node without replicas from the cluster. A rejection is reported in response,
	// not in err. tried reports that an earlier attempt got no response, so that attempt may have succeeded and
	// caused the rejection.
	Unregister(ctx context.Context, node int32) (response *clusterv1.Answer, tried bool, err error)
	// Quorum describes the voters of __raft_metadata. It may call other nodes.
	Quorum(ctx context.Context) (Quorum, error)
}

// Quorum is the state of the voters of __raft_metadata, for DescribeQuorum.
type Quorum struct {
	LeaderID    int32 // -1 if it is not known
	LeaderEpoch int32 // the Raft term
	// HighWatermark is the index after the last committed entry, -1 if not known.
	HighWatermark int64
	Voters        []QuorumReplica
	Observers     []QuorumReplica
	// PendingChange and RackAtRisk are reported in the tagged fields wire.TagVoterChange and
	// wire.TagRackAtRisk. PendingChange describes the voter change that is due, and is nil if that is unknown.
	// RackAtRisk names a rack whose loss would cost the quorum, although a safer choice of voters exists.
	PendingChange *string
	RackAtRisk    string
}

// QuorumReplica is one voter or observer.
type QuorumReplica struct {
	ID                int32
	DirectoryID       [16]byte
	LogEndOffset      int64 // -1 if not known
	LastFetchMillis   int64 // wall clock, -1 if not known
	LastCaughtUpMilli int64 // wall clock, -1 if not known
	Host              string
	Port              int32
}

// Options holds a broker's dependencies and settings. A field is required unless its comment says otherwise.
type Options struct {
	// DelaysCreation reports whether a topic must not be created automatically yet. It may be nil.
	DelaysCreation func(img *metadata.Image, topic string) bool

	NodeID     int32
	Controller Controller
	Balancer   Balancer
	// Directories returns the data directories, and Mover moves replicas between them.
	Directories func() []logdirs.Status
	Mover       *moves.Mover
	Groups      *binding.Groups
	ShareLag    *sharelag.Reader
	Replicas    *replica.Manager
	CutOff      func() bool // reports whether this broker may have lost leadership without knowing; may be nil
	Clock       clock.Clock
	Logger      *slog.Logger
	Registerer  prometheus.Registerer
	Memory      *memory.Account // for requests and responses; shared with the listener
	Quotas      *quota.Quotas   // client quotas; may be nil

	// Transactions connects partition leaders to the transaction coordinators. If it is nil, transactional
	// batches and markers are rejected.
	Transactions Transactions

	// Relay carries the batches of topics with zone.relay.enable to other zones. It may be nil.
	Relay *relay.Relay

	// TxnCoordinator serves the requests of transactional producers and admin clients.
	TxnCoordinator *binding.Transactions
	// ShareState gives access to the stored state of share groups, whichever node holds it.
	ShareState *binding.ShareState
	// StuckQueues returns this broker's share partitions that cannot write to their group's dead-letter topic.
	StuckQueues func() []wire.StuckQueue

	// Validator checks the records of topics with schema validation.
	Validator *validation.Validator

	// Shares delivers records to share groups.
	Shares *fetch.Manager

	// Authentication returns the SASL settings for a connection, or nil if its listener does not use SASL. If the
	// function is nil, no listener does.
	Authentication func(*listener.Client) *Authentication

	// Authorizer holds the authorizer's settings. Nil disables authorization.
	Authorizer *acl.Settings

	// Telemetry receives client metrics. If it is nil, the telemetry APIs are not advertised.
	Telemetry *telemetry.Receiver

	Configs Configs
	Loggers *logging.Loggers // if nil, New uses logging.Of(Logger)
	Audit   *audit.Log       // if nil, audit entries are written to Logger

	// Unclean describes the leader elections that may have lost records. It may be nil.
	Unclean func() []string
	// Envelope serves Chronik's own admin operations, which arrive in a tagged field of DescribeCluster.
	Envelope envelope.Server

	Settings Settings
}

// Settings are the values of properties that requests depend on. Package node copies them from the
// configuration.
type Settings struct {
	AutoCreateTopics         bool  // auto.create.topics.enable
	DeleteTopics             bool  // delete.topic.enable
	NumPartitions            int32 // num.partitions
	DefaultReplicationFactor int16 // default.replication.factor; 0 when not set
	RequestMaxBytes          int   // socket.request.max.bytes
	FetchMaxBytes            int   // fetch.max.bytes
	DescribedPartitions      int   // max.request.partition.size.limit
	FetchSessions            int   // max.incremental.fetch.session.cache.slots
	ReadInRack               bool  // replica.selector.class: consumers fetch from a replica in their rack
}

// Broker serves the Kafka API on this node. It implements listener.Handler, and metadata.Subscriber to keep
// track of the SASL users.
type Broker struct {
	opts     Options
	settings Settings
	log      *slog.Logger
	ctl      Controller
	rows     [wireKeys]*row // by request key; nil where nothing is served

	ctx       context.Context // canceled by Close; the parent of each blocking request's context
	cancel    context.CancelFunc
	metrics   *metrics
	throttles *throttles

	began       time.Time
	sessions    fetchSessions
	producerIDs producerIDs
	gaps        sequenceGaps
	garbage     atomic.Int64 // estimated bytes of garbage since the last forced collection
	collectAt   atomic.Int64 // earliest time of the next forced collection, in nanoseconds after began

	metadataCache sync.Map // maps a listener name to its []*cachedMetadata
	users         atomic.Pointer[sasl.Users]
	userSessions  userSessions

	// The following fields are semaphores. Each limits how many of the named things exist concurrently.
	openBatches      *memory.Account // batches that are being decompressed and checked
	openLargeBatches *memory.Account // open batches that decompress to more than openFreely bytes
	overdraft        *memory.Account // large requests that are served although the memory account is exhausted
	largeResponses   *memory.Account // responses about many topics that are being built
	hashing          *turns.Turns    // passwords and signatures that are being checked

	topicCreations *semaphore.Weighted // goroutines that create the internal topics of streams groups

	warnings logging.Limiter // rate-limits the warnings that clients can trigger, per message
}

// warnLimited logs a warning that clients can trigger at will. It limits the rate, and reports how many lines
// it has suppressed.
func (b *Broker) warnLimited(msg string, args ...any) {
	b.warnings.Warn(b.log, msg, msg, args...)
}

// New creates a broker to pass to a listener. It starts no goroutine.
func New(o Options) (*Broker, error) {
	if o.Controller == nil || o.Groups == nil || o.Replicas == nil || o.Clock == nil || o.Logger == nil || o.Registerer == nil || o.Memory == nil || o.Configs == nil {
		return nil, errors.New("broker: Controller, Groups, Replicas, Clock, Logger, Registerer, Memory and Configs are required")
	}
	if o.CutOff == nil {
		o.CutOff = func() bool { return false }
	}
	if o.Loggers == nil {
		o.Loggers = logging.Of(o.Logger)
	}
	if o.Audit == nil {
		o.Audit = audit.New(o.Logger)
	}
	if o.Quotas == nil {
		o.Quotas = quota.New(quota.Options{})
	}
	b := &Broker{opts: o, settings: o.Settings, log: o.Logger, ctl: o.Controller, began: time.Now()}
	b.openBatches, b.openLargeBatches = memory.New(int64(sysmon.Procs())), memory.New(1)
	b.overdraft = memory.New(1)
	b.topicCreations = semaphore.NewWeighted(maxTopicCreations)
	b.largeResponses = memory.New(int64(max(1, sysmon.Procs()/2)))
	b.hashing = turns.New(sysmon.Procs() / 2)
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.users.Store(sasl.UsersOf(metadata.Empty(), nil))
	b.sessions = fetchSessions{broker: b, slots: o.Settings.FetchSessions, byID: map[int32]*fetchSet{}, newID: func() int32 { return rand.Int32N(math.MaxInt32) }}
	b.producerIDs.asking = make(chan struct{}, 1)
	rows := apis()
	for i := range rows {
		b.rows[rows[i].key] = &rows[i]
	}
	b.metrics = newMetrics(o.Registerer, rows)
	b.throttles = newThrottles(o.Registerer)
	return b, nil
}

// Close cancels blocking requests, and waits for background topic creations. The listener closes the
// connections.
func (b *Broker) Close() {
	b.cancel()
	_ = b.topicCreations.Acquire(context.Background(), maxTopicCreations) // fails only if the context is canceled
	b.topicCreations.Release(maxTopicCreations)
}

var (
	_ listener.Handler    = (*Broker)(nil)
	_ metadata.Subscriber = (*Broker)(nil)
)
