package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/broker/envelope"
	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// These functions derive the options of each part from the configuration. No part sees the configuration itself.

func (n *Node) clusterOptions() cluster.Options {
	o := n.configuredClusterOptions()
	o.DirectoryID, o.Identity, o.SaveIdentity = n.dir.id, n.dir.identity(), n.saveIdentity
	o.KeptDirectories = n.keptDirectories()
	o.NoteEpoch, o.MakeRoom, o.Registerer = n.noteEpoch, n.reserve.MakeRoom, n.env.Registry
	return o
}

// configuredClusterOptions returns the options that are known before the data directory is claimed.
func (n *Node) configuredClusterOptions() cluster.Options {
	c := n.cfg
	o := cluster.Options{
		NodeID:      c.NodeID,
		Incarnation: n.life.incarnation,
		RaftListen:  c.RaftListenAddr(),
		Network:     n.env.Network,
		Security:    n.net.raft,
		NewNodes:    c.NewNodes(),
		Version:     n.env.Version,
		Authorizer:  n.authorization.Digest(),
		FS:          n.env.FS,
		Path:        filepath.Join(cmp.Or(n.layout.Metadata, c.DataDir), metadataLog),
		OpenStores:  n.env.Stores,
		Quotas:      n.quotas,
		Clock:       n.env.Clock,
		Logger:      n.loggers.Logger("cluster"),
		Health:      n.health,
		Problems:    n.problems,

		UncleanElection: c.UncleanLeaderElection, MinInsyncReplicas: c.MinInsyncReplicas, ReplicationFactor: int32(c.DefaultReplicationFactor),
		LogEnd: n.logEnd, HighWatermark: n.highWatermark, Backlogs: n.answerBacklogs, DiskUsage: n.diskUsage, CopyRate: n.copyRate,
		Timing: cluster.Timing{
			Heartbeat:        c.RaftHeartbeatTimeout,
			Election:         c.RaftElectionTimeout,
			Lease:            c.RaftLeaderLeaseTimeout,
			Commit:           c.RaftCommitTimeout,
			SnapshotInterval: c.RaftSnapshotInterval,
			Beat:             c.BrokerHeartbeatInterval,
			Session:          c.BrokerSessionTimeout,
			StorageStall:     c.RaftStorageStallTimeout,
			DiskStall:        c.DiskStallTimeout,
			Registration:     c.InitialRegistrationTimeout,
			LeaderCheck:      c.LeaderImbalanceCheck,
		},
		Limits: cluster.Limits{
			SnapshotEntries:   uint64(c.RaftSnapshotThreshold),
			SnapshotBytes:     c.MetadataBytesBetweenSnapshots,
			TrailingEntries:   uint64(max(c.RaftTrailingLogs, 1)),
			DefaultPartitions: c.NumPartitions,
			Imbalance:         int(c.LeaderImbalancePercentage),
		},
	}
	if c.OffsetsTopicReplicationFactor != 0 {
		o.FixedReplication = append(o.FixedReplication, metadata.OffsetsTopic)
	}
	if c.TransactionTopicReplicationFactor != 0 {
		o.FixedReplication = append(o.FixedReplication, metadata.TransactionStateTopic)
	}
	if c.ShareTopicReplicationFactor != 0 {
		o.FixedReplication = append(o.FixedReplication, metadata.ShareGroupStateTopic)
	}
	if c.RegistryTopicReplicationFactor != 0 {
		o.FixedReplication = append(o.FixedReplication, metadata.SchemaRegistryTopic)
	}
	o.TopicDefaults = func() config.Topic { return n.live.Topic(nil) }
	// On a broker, the property covers only that broker's clients, so that the result does not depend on who leads.
	o.DeletionDisabled = !c.DeleteTopic && !c.HasRole(config.RoleBroker)
	if c.Given("cluster.balance.auto") {
		o.AutoBalance = &c.AutoBalance
	}
	if !c.AutoLeaderRebalance {
		o.Timing.LeaderCheck = -1
	}
	if o.Limits.Imbalance == 0 {
		o.Limits.Imbalance = -1
	}
	if o.RaftListen != "" {
		o.RaftAddr = net.JoinHostPort(n.net.raftHost, strconv.Itoa(int(c.RaftAdvertisedPort())))
	}
	o.Listed, o.Join, o.JoinAwaitAll, o.ClusterID = c.Listed(), c.Join, c.JoinAwaitAll, c.ClusterID
	o.Roles, o.Voters = n.roles(), func() int { return int(n.live.Config().RaftVoters) }
	o.ReplaceDisk, o.ReplaceDiskAuto = c.ReplaceDisk, c.ReplaceDiskAuto
	for _, p := range c.Peers {
		o.Peers = append(o.Peers, cluster.Peer{ID: p.ID, Address: p.Addr()})
	}
	return o
}

func (n *Node) roles() metadata.Roles {
	switch {
	case !n.cfg.HasRole(config.RoleController):
		return metadata.BrokerOnly
	case !n.cfg.HasRole(config.RoleBroker):
		return metadata.ControllerOnly
	}
	return metadata.Combined
}

func newQuotas(c *config.Config) *quota.Quotas {
	return quota.New(quota.Options{
		Windows: int(c.QuotaWindows), Window: c.QuotaWindow,
		MutationWindows: int(c.ControllerQuotaWindows), MutationWindow: c.ControllerQuotaWindow,
	})
}

// metadataLog is the directory of __raft_metadata's files below the data directory.
const metadataLog = "__raft_metadata-0"

func (n *Node) storageOptions() storage.DirectoryOptions {
	c := n.cfg
	return storage.DirectoryOptions{
		Clock:              n.env.Clock,
		Logger:             n.loggers.Logger("storage"),
		OnCorruption:       func() { n.repairer.Wake() },
		Needed:             n.replicas.Needed,
		BootID:             n.dir.bootID,
		RecoveryThreads:    recoveryThreads(int(c.RecoveryThreadsPerDir), len(c.LogDirs), c.MemoryLimit),
		RetentionInterval:  c.LogRetentionCheck,
		WatermarkInterval:  c.WatermarkCheckpoint,
		ProducerExpiration: c.ProducerIDExpiration,
		Cleaner:            cleanerOptions(c),
		TailBytes:          tailMemory(n.memory),
	}
}

func cleanerOptions(c *config.Config) storage.CleanerOptions {
	return storage.CleanerOptions{
		Disabled: !c.CleanerEnable, Backoff: max(c.CleanerBackoff, time.Millisecond), DedupeBytes: c.CleanerDedupeBytes, LoadFactor: c.CleanerLoadFactor,
		BufferBytes: int(c.CleanerBufferBytes), BytesPerSecond: c.CleanerBytesPerSecond,
	}
}

func (n *Node) replicaOptions() replica.Options {
	return replica.Options{
		NodeID:       n.cfg.NodeID,
		Kept:         n.dir.kept(),
		Resolve:      n.live.Topic,
		RestorePause: n.restorePause,
		Created:      n.assignDirectories,
		Moved:        n.assignMoved,
		Follow:       func(p *replica.Partition, leader, epoch int32) { n.fetchers.Follow(p, leader, epoch) },
		ChangeISRs:   n.changeISRs,
		Failed:       n.failReplicas,
		Slow:         func() bool { return n.dirs.Slow() },
		Lease:        func() bool { return n.cluster.Lease() },
		Deposed:      func() bool { return n.cluster.Deposed() },
		Isolated:     func() bool { return n.cluster.Isolated() },
		MaxLag:       n.cfg.ReplicaLagTimeMax,
		SkipsTiered:  func() bool { return n.live.Config().Tiering.FollowerFromLastTiered },
		Logger:       n.loggers.Logger("replica"),
		Registerer:   n.env.Registry,

		MaxTransactionTimeout: n.cfg.TransactionMaxTimeout,
	}
}

// submit sends a command to the controller. A refusal is an error too.
func (n *Node) submit(ctx context.Context, cmd *clusterv1.Command) (*clusterv1.Answer, error) {
	answer, err := n.cluster.Submit(ctx, cmd)
	if err == nil {
		err = metadata.AnswerError(answer)
	}
	return answer, err
}

// coordinatorOptions returns the options of a coordinator that logs under the given logger name.
func (n *Node) coordinatorOptions(logger string, topic binding.TopicSettings) binding.Options {
	return binding.Options{
		NodeID:     n.cfg.NodeID,
		Replicas:   n.replicas,
		Clock:      n.env.Clock,
		Logger:     n.loggers.Logger(logger),
		Registerer: n.env.Registry,
		Quorum:     n.cluster,
		Topic:      topic,
	}
}

func (n *Node) newGroups() *binding.Groups {
	c := n.cfg
	topic := binding.TopicSettings{
		Partitions:        c.OffsetsTopicPartitions,
		ReplicationFactor: c.OffsetsTopicReplicationFactor,
		SegmentBytes:      c.OffsetsTopicSegmentBytes,
		WriteTimeout:      c.OffsetsCommitTimeout,
	}
	return binding.NewGroups(n.coordinatorOptions("group", topic), binding.GroupSettings{
		MinSessionTimeout:     c.GroupMinSessionTimeout,
		MaxSessionTimeout:     c.GroupMaxSessionTimeout,
		InitialRebalanceDelay: c.GroupInitialRebalanceDelay,
		MaxSize:               c.GroupMaxSize,
		MaxOffsetMetadata:     c.OffsetMetadataMaxBytes,
		OffsetsRetention:      c.OffsetsRetention,
		OffsetsRetentionCheck: c.OffsetsRetentionCheck,
		MemberBytes:           memberMemory(n.memory, c.MemoryLimit),
		Config:                n.live.Config,
		Authorizer:            n.authorization,
		ShareState:            n.shares.state,
	})
}

func (n *Node) brokerOptions(clientMetrics *telemetry.Receiver) broker.Options {
	c := n.cfg
	return broker.Options{
		DelaysCreation: n.mirrors.creations.Delays,
		NodeID:         c.NodeID,
		Controller:     controller{n.cluster},
		Balancer:       n.cluster,
		Groups:         n.groups,
		ShareLag:       n.newShareLag(),
		Replicas:       n.replicas,
		Directories:    n.dirs.Describe,
		Mover:          n.mover,
		CutOff:         n.cluster.CutOff,
		Clock:          n.env.Clock,
		Logger:         n.loggers.Logger("broker"),
		Registerer:     n.env.Registry,
		Memory:         n.memory,
		Quotas:         n.quotas,
		Telemetry:      clientMetrics,
		Authentication: n.logins,
		Authorizer:     n.authorization,
		Configs:        liveConfigs{n.live, n},
		Loggers:        n.loggers,
		Audit:          n.audit,
		Unclean:        n.unclean.texts,
		Validator:      n.registry.validator,

		TxnCoordinator: n.txns,
		ShareState:     n.shares.state,
		Shares:         n.shares.delivery,
		StuckQueues:    n.shares.deadLetters.Stuck,
		Transactions:   n.txns,
		Relay:          n.relay,

		Envelope: envelope.Server{
			NodeID: c.NodeID, Image: n.cluster.Image, Clock: n.env.Clock,
			Problems: n.problems, ProblemsOf: n.cluster.ProblemsOf, UniformSettings: n.registrySettings,
			Tier: n.stores.tier, Restores: n.brokerRestores(), Backups: n.stores.backup, Mirrors: n.mirrors.service,
			ReplaceDisk: n.dirs.Replace, NeededLogs: n.dirs.NeededLogs, HasMetadata: n.dirs.HasMetadata, ListedPaths: n.dirs.ListedPaths,
			AwaitedElsewhere:  n.dirs.AwaitedElsewhere,
			UnverifiedOffline: n.dirs.UnverifiedOffline,
			MissingDirectory:  n.dirs.Missing,
			Devices:           n.dirs.Devices,
			SlowDirectories:   n.dirs.SlowPaths,
			SetDirectoryState: n.dirs.SetState,
		},

		Settings: broker.Settings{
			AutoCreateTopics:         c.AutoCreateTopics,
			DeleteTopics:             c.DeleteTopic,
			NumPartitions:            c.NumPartitions,
			DefaultReplicationFactor: c.DefaultReplicationFactor,
			RequestMaxBytes:          int(c.SocketRequestMaxBytes),
			FetchMaxBytes:            int(c.FetchMaxBytes),
			DescribedPartitions:      int(c.MaxRequestPartitions),
			FetchSessions:            int(c.FetchSessionCacheSlots),
			ReadInRack:               c.Selector == config.RackAwareSelector,
		},
	}
}

func (n *Node) listenerOptions(ctx context.Context) (listener.Options, error) {
	o := listener.Options{
		Handler:     n.broker,
		Logger:      n.loggers.Logger("listener"),
		Registerer:  n.env.Registry,
		Memory:      n.memory,
		IdleTimeout: n.cfg.ConnectionsMaxIdle,
	}
	if o.IdleTimeout < 0 {
		o.IdleTimeout = math.MaxInt64
	}
	o.IdleTimeout = max(o.IdleTimeout, time.Millisecond) // 0 would be the default
	var err error
	o.Limits, err = connectionLimits(ctx, n.cfg)
	return o, err
}

// connectionLimits derives the limits of connections from the configuration. It may have to resolve host names.
func connectionLimits(ctx context.Context, c *config.Config) (listener.Limits, error) {
	l := listener.Limits{
		Connections:  limit(c.MaxConnections),
		PerIP:        limit(c.MaxConnectionsPerIP),
		PerIPOf:      map[string]int{},
		CreationRate: limit(c.MaxConnectionCreationRate),
	}
	l.Exempt, l.PerPort = c.OwnListener(), map[string]listener.PortLimits{}
	for _, at := range c.Listeners() {
		own := func(property string) int { // the property of all listeners bounds them together
			v := c.ForListener(at.Name, property)
			if n, err := strconv.ParseInt(v.Text, 10, 32); err == nil && v.Property.Name != property {
				return limit(int32(n))
			}
			return 0
		}
		l.PerPort[at.Name] = listener.PortLimits{Connections: own("max.connections"), CreationRate: own("max.connection.creation.rate")}
	}
	overrides, err := config.ParseOverrides(c.MaxConnectionsPerIPOverrides)
	if err != nil {
		return l, err
	}
	for _, of := range overrides {
		addresses, err := addressesOf(ctx, of.Host)
		if err != nil {
			return l, fmt.Errorf("cannot resolve a host in max.connections.per.ip.overrides: %w", err)
		}
		for _, a := range addresses {
			l.PerIPOf[a] = limit(of.Connections)
		}
	}
	return l, nil
}

// addressesOf returns the addresses of a host, which may itself be an address.
func addressesOf(ctx context.Context, host string) ([]string, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []string{ip.String()}, nil
	}
	return net.DefaultResolver.LookupHost(ctx, host)
}

// addConnectionQuotas adds the quotas of IP addresses to l. The error names the hosts that have no address; the other quotas apply.
func addConnectionQuotas(ctx context.Context, l *listener.Limits, quotas []*metadata.ClientQuota) error {
	var errs []error
	l.CreationRatePerIPOf = map[string]int{}
	for _, q := range quotas {
		rate, ok := q.Values["connection_creation_rate"]
		switch {
		case !ok || !q.Entity.IP.Set:
			continue
		case q.Entity.IP.Name == "":
			l.CreationRatePerIP = int(rate)
			continue
		}
		addresses, err := addressesOf(ctx, q.Entity.IP.Name)
		errs = append(errs, err)
		for _, a := range addresses {
			l.CreationRatePerIPOf[a] = int(rate)
		}
	}
	return errors.Join(errs...)
}

// clientMemory makes the account of the memory that clients can make the node hold.
func clientMemory(bytes, limit int64) *memory.Account {
	if bytes < 0 {
		bytes = listener.DefaultMemory
	}
	if limit > 0 {
		bytes = min(bytes, limit/4)
	}
	account := memory.New(max(bytes, minMemory))
	account.SetAside(tailMemory(account))
	return account
}

// recoveryThreads returns how many logs each data directory may recover concurrently. All directories recover together, and each
// thread holds a batch. The node always gets the configured threads of one directory, and each directory at least one.
func recoveryThreads(configured, dirs int, memoryLimit int64) int {
	const threadBytes = 16 << 20
	if memoryLimit <= 0 || dirs <= 1 {
		return configured
	}
	total := max(configured, int(memoryLimit/threadBytes))
	return min(configured, max(1, total/dirs))
}

// tailMemory returns the part of the account that holds recently appended records.
func tailMemory(clients *memory.Account) int64 { return min(clients.Limit()/16, 16<<20) }

// memberMemory returns the memory that the members of consumer groups may take; their committed offsets may take as much again. The number
// of members grows with the cluster and not with the traffic, so this is a share of the node's memory, if that is known. It is never less
// than half of the account of clients.
func memberMemory(clients *memory.Account, limit int64) int64 {
	if limit <= 0 {
		limit = 4 << 30
	}
	return max(limit/groupMemoryShare, clients.Limit()/2)
}

// groupMemoryShare is the divisor of memory.limit in memberMemory, and for the share coordinator.
const groupMemoryShare = 16

// minMemory is the least that the account must have for a few clients to work at all.
const minMemory = 8 << 20

// limit turns Kafka's largest integer, which stands for no limit, into 0, and 0 into -1.
func limit(v int32) int {
	switch v {
	case math.MaxInt32:
		return 0
	case 0:
		return -1
	}
	return int(v)
}

func (n *Node) adminOptions(ctx context.Context) adminhttp.Options {
	return adminhttp.Options{
		Addr:     n.cfg.AdminListenAddr(),
		Fallback: n.cfg.AdminFallback(),
		Listen: func(network, addr string) (net.Listener, error) {
			return n.listen(ctx, network, addr)
		},
		Live:       []adminhttp.Check{{Name: "process", Run: func(context.Context) error { return nil }}, n.diskCheck()},
		Ready:      n.readiness(),
		Health:     n.clusterHealth(),
		SafeToStop: n.safeToStop(),
		CaughtUp:   n.caughtUp(),
		Status:     n.status,
		Gatherer:   n.env.Registry,
		TLS:        n.net.adminTLS,
		Admit:      n.admit,
		Logger:     n.loggers.Logger("admin"),
	}
}
