package config

import (
	"slices"
	"strconv"
	"time"
)

// RackAwareSelector is Kafka's name of the class for replica.selector.class by which consumers read from a replica in their rack.
const RackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// Settings holds the typed value of every broker property. A field's comment names its property, which the table and
// docs/reference/configuration.md describe.
type Settings struct {
	NodeID         int32    // node.id
	KafkaPort      int32    // kafka.port; 0 takes a free one
	BindAddr       string   // bind.addr; "*" is every address
	AdvertisedAddr string   // advertised.addr as given; Advertised resolves it
	AdminAddr      string   // admin.addr, host:port
	DataDir        string   // data.dir, which is the first of LogDirs
	LogDirs        []string // log.dirs
	MetadataDir    string   // metadata.log.dir; see datadir.Layout for where the metadata is
	Rack           string   // broker.rack
	Selector       string   // replica.selector.class
	LogLevel       string   // log.level: debug, info, warn, error
	LogFormat      string   // log.format: text, json

	ListenerList        []string // listeners; Config.Listeners has them with their protocols and addresses
	AdvertisedList      []string // advertised.listeners
	ProtocolMap         string   // listener.security.protocol.map
	InterBrokerListener string   // inter.broker.listener.name
	InterBrokerProtocol string   // security.inter.broker.protocol

	InitialUsers     string // initial.users; ParseInitialUsers reads it
	InitialUsersFile string // initial.users.file

	KerberosConfigFile   string // kerberos.config.file
	KerberosDefaultRealm string // kerberos.default.realm

	Authorizer   string // authorizer.class.name; "" for none. Rights has what follows from these
	SuperUsers   string // super.users
	AllowIfNoACL bool   // allow.everyone.if.no.acl.found

	RaftAddr  string   // raft.addr, host:port; "" for no Raft port
	Peers     []Peer   // peers, in id order, without this node; see Config.Listed
	Join      []string // join
	ClusterID string   // cluster.id

	ProcessRoles []string // process.roles; Config.HasRole reads it
	RaftVoters   int32    // raft.voters; 0 when not set

	RaftTLSOptional bool     // raft.ssl.optional
	NewNodeList     []string // raft.new.nodes; Config.NewNodes reads it

	JoinAwaitAll       bool
	OnlyOwnCertificate bool // local.listener.only.own.certificate
	RaftAdvertisedHost string
	RaftMappedPort     int32 // raft.advertised.port; Config.RaftAdvertisedPort reads it
	ReplaceDisk        bool  // replace.disk
	ReplaceDiskAuto    bool  // replace.disk.auto

	KafkaImport     bool     // kafka.import
	KafkaAcceptLoss []string // kafka.accept.loss
	MetadataLogDir  string   // kafka.metadata.dir

	Restore Restore

	RaftHeartbeatTimeout    time.Duration // raft.heartbeat.timeout.ms
	RaftElectionTimeout     time.Duration // raft.election.timeout.ms
	RaftLeaderLeaseTimeout  time.Duration // raft.leader.lease.timeout.ms
	RaftCommitTimeout       time.Duration // raft.commit.timeout.ms
	RaftSnapshotThreshold   int64         // raft.snapshot.threshold, entries
	RaftSnapshotInterval    time.Duration // raft.snapshot.interval.ms
	RaftTrailingLogs        int64         // raft.trailing.logs, entries
	RaftStorageStallTimeout time.Duration // raft.storage.stall.timeout.ms
	DiskStallTimeout        time.Duration // disk.stall.timeout.ms

	AutoLeaderRebalance       bool          // auto.leader.rebalance.enable
	LeaderImbalanceCheck      time.Duration // leader.imbalance.check.interval.seconds
	LeaderImbalancePercentage int32         // leader.imbalance.per.broker.percentage

	MetadataBytesBetweenSnapshots int64         // metadata.log.max.record.bytes.between.snapshots
	BrokerHeartbeatInterval       time.Duration // broker.heartbeat.interval.ms
	BrokerSessionTimeout          time.Duration // broker.session.timeout.ms
	InitialRegistrationTimeout    time.Duration // initial.broker.registration.timeout.ms

	NumPartitions            int32 // num.partitions
	DefaultReplicationFactor int16 // default.replication.factor; 0 when not set
	AutoCreateTopics         bool  // auto.create.topics.enable
	DeleteTopic              bool  // delete.topic.enable

	SocketRequestMaxBytes int32         // socket.request.max.bytes
	MemoryLimit           int64         // memory.limit; 0 or less for none
	QueuedMaxRequestBytes int64         // queued.max.request.bytes; -1 when not set
	ConnectionsMaxIdle    time.Duration // connections.max.idle.ms
	MaxConnections        int32         // max.connections
	MaxConnectionsPerIP   int32         // max.connections.per.ip

	MaxConnectionsPerIPOverrides string // max.connections.per.ip.overrides; ParseOverrides reads it
	MaxConnectionCreationRate    int32  // max.connection.creation.rate

	QuotaWindows           int32         // quota.window.num
	QuotaWindow            time.Duration // quota.window.size.seconds
	ControllerQuotaWindows int32         // controller.quota.window.num
	ControllerQuotaWindow  time.Duration // controller.quota.window.size.seconds

	FetchMaxBytes            int32         // fetch.max.bytes
	MaxRequestPartitions     int32         // max.request.partition.size.limit
	FetchSessionCacheSlots   int32         // max.incremental.fetch.session.cache.slots
	MinInsyncReplicas        int32         // min.insync.replicas; 0 when not set, see Topic.MinISR
	WriteCaching             bool          // write.caching
	ProduceValidation        string        // produce.validation
	MessageMaxBytes          int32         // message.max.bytes
	CompressionType          string        // compression.type
	CompressionGzipLevel     int32         // compression.gzip.level
	CompressionLZ4Level      int32         // compression.lz4.level
	CompressionZstdLevel     int32         // compression.zstd.level
	UncleanLeaderElection    bool          // unclean.leader.election.enable
	MaxDecompressedBytes     int32         // max.decompressed.message.bytes
	ProducerIDExpiration     time.Duration // producer.id.expiration.ms
	RecoveryThreadsPerDir    int32         // num.recovery.threads.per.data.dir
	LogSegmentBytes          int32         // log.segment.bytes
	LogRollMillis            int64         // log.roll.ms, else log.roll.hours
	LogRollHours             int32         // log.roll.hours
	LogRollJitterMillis      int64         // log.roll.jitter.ms, else log.roll.jitter.hours
	LogRollJitterHours       int32         // log.roll.jitter.hours
	LogRetentionMillis       int64         // log.retention.ms, else .minutes, else .hours; -1 for ever
	LogRetentionMinutes      int32         // log.retention.minutes
	LogRetentionHours        int32         // log.retention.hours
	LogRetentionBytes        int64         // log.retention.bytes; -1 for no limit
	LogFutureTimestamps      string        // log.retention.future.timestamps
	LogRetentionCheck        time.Duration // log.retention.check.interval.ms
	LogCleanupPolicy         []string      // log.cleanup.policy
	LogIndexSizeMaxBytes     int32         // log.index.size.max.bytes
	LogIndexIntervalBytes    int32         // log.index.interval.bytes
	LogFlushMessages         int64         // log.flush.interval.messages
	LogFlushLinger           time.Duration // log.flush.linger.ms
	LogFlushAnchor           bool          // log.flush.anchor.enable
	LogFlushSchedulerMillis  int64         // log.flush.scheduler.interval.ms
	LogFlushMillis           int64         // log.flush.interval.ms, else log.flush.scheduler.interval.ms
	LogSegmentDeleteDelay    int64         // log.segment.delete.delay.ms, milliseconds
	LogPreallocate           bool          // log.preallocate
	LogTimestampType         string        // log.message.timestamp.type
	LogTimestampBeforeMax    int64         // log.message.timestamp.before.max.ms
	LogTimestampAfterMax     int64         // log.message.timestamp.after.max.ms
	CleanerDeleteRetention   int64         // log.cleaner.delete.retention.ms
	CleanerMinCompactionLag  int64         // log.cleaner.min.compaction.lag.ms
	CleanerMaxCompactionLag  int64         // log.cleaner.max.compaction.lag.ms
	CleanerMinCleanableRatio float64       // log.cleaner.min.cleanable.ratio
	CleanerEnable            bool          // log.cleaner.enable
	CleanerThreads           int32         // log.cleaner.threads
	CleanerBackoff           time.Duration // log.cleaner.backoff.ms
	CleanerDedupeBytes       int64         // log.cleaner.dedupe.buffer.size
	CleanerBufferBytes       int32         // log.cleaner.io.buffer.size
	CleanerLoadFactor        float64       // log.cleaner.io.buffer.load.factor
	CleanerBytesPerSecond    float64       // log.cleaner.io.max.bytes.per.second
	LocalRetentionMillis     int64         // log.local.retention.ms
	LocalRetentionBytes      int64         // log.local.retention.bytes
	RemoteCopyLagMillis      int64         // log.remote.copy.lag.ms
	RemoteCopyLagBytes       int64         // log.remote.copy.lag.bytes

	Tiering Tiering
	Relay   Relay
	Backup  Backup

	MirrorSourceDir    string        // mirror.source.dir
	MirrorSyncInterval time.Duration // mirror.sync.interval.ms
	MirrorDiskReserve  int64         // mirror.disk.reserve.bytes

	ReplicaLagTimeMax            time.Duration // replica.lag.time.max.ms
	ReplicaFetchMaxBytes         int32         // replica.fetch.max.bytes
	ReplicaFetchResponseMaxBytes int32         // replica.fetch.response.max.bytes
	ReplicaFetchMemory           int64         // replica.fetch.memory.bytes
	ReplicaFetchBackoff          time.Duration // replica.fetch.backoff.ms
	WatermarkCheckpoint          time.Duration // replica.high.watermark.checkpoint.interval.ms
	LeaderThrottledRate          int64         // leader.replication.throttled.rate, bytes a second
	FollowerThrottledRate        int64         // follower.replication.throttled.rate, bytes a second
	ReplicaCopyRate              int64         // replica.copy.rate, bytes a second
	AutoBalance                  bool          // cluster.balance.auto, if it is given
	CordonedLogDirs              []string      // cordoned.log.dirs
	DrainedLogDirs               []string      // drained.log.dirs
	LogDirMoveRate               int64         // replica.alter.log.dirs.io.max.bytes.per.second

	TransactionMaxTimeout             time.Duration // transaction.max.timeout.ms
	TransactionalIDExpiration         time.Duration // transactional.id.expiration.ms
	TransactionalIDExpirationCheck    time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	TransactionVerification           bool          // transaction.partition.verification.enable
	TransactionTopicReplicationFactor int16         // transaction.state.log.replication.factor; 0 when not set
	TransactionTopicMinISR            int32         // transaction.state.log.min.isr; 0 when not set
	TransactionTopicPartitions        int32         // transaction.state.log.num.partitions
	TransactionTopicSegmentBytes      int32         // transaction.state.log.segment.bytes

	ShareMaxSessions            int32         // group.share.max.share.sessions
	ShareTopicReplicationFactor int16         // share.coordinator.state.topic.replication.factor; 0 when not set
	ShareTopicMinISR            int16         // share.coordinator.state.topic.min.isr; 0 when not set
	ShareTopicPartitions        int32         // share.coordinator.state.topic.num.partitions
	ShareTopicSegmentBytes      int32         // share.coordinator.state.topic.segment.bytes
	ShareWriteTimeout           time.Duration // share.coordinator.write.timeout.ms
	DeadLetterPrefix            string        // errors.deadletterqueue.topic.name.prefix
	DeadLetterAutoCreate        bool          // errors.deadletterqueue.auto.create.topics.enable

	RegistryListenerList           []string      // registry.listeners
	RegistryRequestTimeout         time.Duration // registry.request.timeout.ms
	RegistryMaxBytes               int64         // registry.max.bytes
	RegistryTopicReplicationFactor int16         // registry.topic.replication.factor; 0 when not set
	RegistryCompatibility          string        // registry.compatibility.level, in any case
	RegistryExternalTopic          string        // registry.external.topic; empty when disabled
	RegistryAllowedOrigins         []string      // registry.access.control.allow.origin
	RegistryAllowedMethods         []string      // registry.access.control.allow.methods
	RegistryAllowedHeaders         []string      // registry.access.control.allow.headers
	RegistryExposedHeaders         []string      // registry.access.control.expose.headers

	TelemetryURL           string // telemetry.otlp.url; empty when not set
	TelemetryAuthorization string // telemetry.otlp.authorization
	TelemetryDelta         bool   // telemetry.delta.temporality
	TelemetryMaxBytes      int32  // telemetry.max.bytes

	OffsetsTopicReplicationFactor int16         // offsets.topic.replication.factor; 0 when not set
	OffsetsTopicPartitions        int32         // offsets.topic.num.partitions
	OffsetsTopicSegmentBytes      int32         // offsets.topic.segment.bytes
	OffsetMetadataMaxBytes        int32         // offset.metadata.max.bytes
	OffsetsRetention              time.Duration // offsets.retention.minutes
	OffsetsRetentionCheck         time.Duration // offsets.retention.check.interval.ms
	OffsetsCommitTimeout          time.Duration // offsets.commit.timeout.ms
	GroupMinSessionTimeout        time.Duration // group.min.session.timeout.ms
	GroupMaxSessionTimeout        time.Duration // group.max.session.timeout.ms
	GroupInitialRebalanceDelay    time.Duration // group.initial.rebalance.delay.ms
	GroupMaxSize                  int32         // group.max.size

	MetricsKafkaSeries int32 // metrics.kafka.series.max
}

// Topic is the resolved configuration of one topic on this broker: the topic's own values over
// the broker's defaults. Times are milliseconds because they are compared with records'
// timestamps, not waited for; NoLimit stands for never.
type Topic struct {
	CleanupPolicy            []string // cleanup.policy
	WriteCaching             bool     // write.caching
	ProduceValidation        string   // produce.validation: header, records
	MinInsyncReplicas        int32    // min.insync.replicas; 0 when not set, see MinISR
	MaxMessageBytes          int32    // max.message.bytes
	SegmentBytes             int32    // segment.bytes
	SegmentMillis            int64    // segment.ms
	SegmentJitterMillis      int64    // segment.jitter.ms
	SegmentIndexBytes        int32    // segment.index.bytes
	IndexIntervalBytes       int32    // index.interval.bytes
	Preallocate              bool     // preallocate
	FlushMessages            int64    // flush.messages
	FlushMillis              int64    // flush.ms
	RetentionBytes           int64    // retention.bytes; -1 for no limit
	RetentionMillis          int64    // retention.ms; -1 for ever
	FutureTimestamps         string   // retention.future.timestamps: auto, trust, ignore
	FileDeleteDelayMillis    int64    // file.delete.delay.ms
	TimestampType            string   // message.timestamp.type: CreateTime, LogAppendTime
	TimestampBeforeMaxMillis int64    // message.timestamp.before.max.ms
	TimestampAfterMaxMillis  int64    // message.timestamp.after.max.ms
	CompressionType          string   // compression.type
	CompressionGzipLevel     int32    // compression.gzip.level
	CompressionLZ4Level      int32    // compression.lz4.level
	CompressionZstdLevel     int32    // compression.zstd.level
	MaxDecompressedBytes     int32    // max.decompressed.message.bytes
	UncleanLeaderElection    bool     // unclean.leader.election.enable
	DeleteRetentionMillis    int64    // delete.retention.ms
	MinCompactionLagMillis   int64    // min.compaction.lag.ms
	MaxCompactionLagMillis   int64    // max.compaction.lag.ms
	MinCleanableDirtyRatio   float64  // min.cleanable.dirty.ratio

	LeaderThrottledReplicas   []string // leader.replication.throttled.replicas
	FollowerThrottledReplicas []string // follower.replication.throttled.replicas

	// The items of these two lists, if IndexThrottled was called.
	LeaderThrottledSet, FollowerThrottledSet map[string]struct{}

	BackupExclude bool // backup.exclude
	ZoneRelay     bool // zone.relay.enable

	RemoteStorageEnable      bool  // remote.storage.enable
	RemoteLogCopyDisable     bool  // remote.log.copy.disable
	RemoteLogDeleteOnDisable bool  // remote.log.delete.on.disable
	LocalRetentionMillis     int64 // local.retention.ms
	LocalRetentionBytes      int64 // local.retention.bytes
	RemoteCopyLagMillis      int64 // remote.copy.lag.ms
	RemoteCopyLagBytes       int64 // remote.copy.lag.bytes
	DeadLetterQueue          bool  // errors.deadletterqueue.group.enable

	KeySchemaValidation   bool   // confluent.key.schema.validation
	ValueSchemaValidation bool   // confluent.value.schema.validation
	KeySubjectStrategy    string // confluent.key.subject.name.strategy; see ParseSubjectStrategy
	ValueSubjectStrategy  string // confluent.value.subject.name.strategy
	PayloadValidation     bool   // schema.payload.validation
}

// LeaderThrottled reports whether leader.replication.throttled.replicas names the replica of broker, which leads the partition. A topic without
// settings, because it has just appeared, throttles nothing.
func (t *Topic) LeaderThrottled(partition, broker int32) bool {
	return t != nil && throttled(t.LeaderThrottledReplicas, t.LeaderThrottledSet, partition, broker)
}

// FollowerThrottled reports whether follower.replication.throttled.replicas names the replica of broker, which follows the partition's
// leader, as LeaderThrottled does.
func (t *Topic) FollowerThrottled(partition, broker int32) bool {
	return t != nil && throttled(t.FollowerThrottledReplicas, t.FollowerThrottledSet, partition, broker)
}

// IndexThrottled makes LeaderThrottled and FollowerThrottled quick. While partitions move, the lists name each of them, and replication asks for each of
// them with every message.
func (t *Topic) IndexThrottled() {
	t.LeaderThrottledSet, t.FollowerThrottledSet = setOf(t.LeaderThrottledReplicas), setOf(t.FollowerThrottledReplicas)
}

func setOf(list []string) map[string]struct{} {
	if len(list) == 0 {
		return nil
	}
	set := make(map[string]struct{}, len(list))
	for _, item := range list {
		set[item] = struct{}{}
	}
	return set
}

// throttled looks for a replica in a list, or in the set of its items if there is one.
func throttled(list []string, set map[string]struct{}, partition, broker int32) bool {
	if len(list) == 0 || list[0] == "*" {
		return len(list) > 0
	}
	var buf [24]byte // of two numbers, so that nothing is allocated
	item := strconv.AppendInt(buf[:0], int64(partition), 10)
	item = strconv.AppendInt(append(item, ':'), int64(broker), 10)
	if set == nil {
		return slices.Contains(list, string(item))
	}
	_, ok := set[string(item)]
	return ok
}

// Compacted reports whether cleanup.policy contains compact.
func (t *Topic) Compacted() bool { return slices.Contains(t.CleanupPolicy, "compact") }

// Caches reports whether a write is acknowledged before it is on the disk. flush.messages=1 forbids that, as in Kafka.
func (t *Topic) Caches() bool { return t.WriteCaching && t.FlushMessages > 1 }

// Deleting reports whether cleanup.policy contains delete, so that retention applies.
func (t *Topic) Deleting() bool { return slices.Contains(t.CleanupPolicy, "delete") }

// LogAppendTime reports whether the broker stamps records at the append.
func (t *Topic) LogAppendTime() bool { return t.TimestampType == "LogAppendTime" }

// ChecksRecords reports whether every record of a produced batch is checked, not its header alone.
func (t *Topic) ChecksRecords() bool { return t.ProduceValidation == "records" || t.Compacted() }

// MinISR returns how many replicas of a topic with the given replication factor must be in sync for acks=all:
// min.insync.replicas, but no more than there are. Where it was not set, 2 of 3 replicas or more, else 1.
func (t *Topic) MinISR(replicationFactor int) int32 {
	switch {
	case t.MinInsyncReplicas > 0:
		return min(t.MinInsyncReplicas, int32(replicationFactor))
	case replicationFactor >= 3:
		return 2
	default:
		return 1
	}
}
