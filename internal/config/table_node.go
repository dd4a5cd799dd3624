package config

import "math"

// nodeProperties declares the properties of the node: its id, its addresses and its log.
func nodeProperties() []Property {
	return []Property{
		{
			Name: "node.id", Type: Int, Default: "1", Limit: between(0, math.MaxInt32), Flag: "all", Kafka: "-1",
			Doc: "The id of this node, unique in the cluster. It is stored in the data directory and cannot be changed. " +
				"Required for raft-cluster.",
			field: func(s *Settings) any { return &s.NodeID },
		},
		{
			Name: "kafka.port", Type: Int, Default: "9092", Limit: between(0, 65535), Own: true, Flag: "all",
			Doc:   "The port for Kafka clients. With 0 the node picks a free port and logs it.",
			field: func(s *Settings) any { return &s.KafkaPort },
		},
		{
			Name: "bind.addr", Type: String, Own: true, Unset: true, Limit: checked("address, host name or *", checkBindAddr), Flag: "all",
			Doc: "The address that the Kafka port binds to; * means all addresses. 127.0.0.1, ::1 and localhost each bind both " +
				"loopback addresses, because clients may resolve localhost to either. If unset: 127.0.0.1 for standalone and " +
				"the bare command, * for raft-cluster.",
			field: func(s *Settings) any { return &s.BindAddr },
		},
		{
			Name: "advertised.addr", Type: String, Own: true, Unset: true, Limit: checked("host or host:port", checkAdvertisedAddr), Flag: "all",
			Doc: "The address that this node advertises to clients and other nodes. They must be able to reach it. The port " +
				"defaults to kafka.port. If unset: localhost for a loopback bind address, otherwise the bind address if it is " +
				"a specific one, the machine's host name if it resolves, or its first non-loopback address.",
			field: func(s *Settings) any { return &s.AdvertisedAddr },
		},
		{
			Name: "admin.addr", Type: String, Own: true, Unset: true, Limit: checked("host:port", checkListenAddr), Flag: "all",
			Doc: "The address of the admin server, which serves health checks, metrics and profiles. Without an authorizer it " +
				"requires no authentication, so keep it on loopback or a private network. With an authorizer, remote clients " +
				"must authenticate for /healthz, metrics and profiles. If unset: 127.0.0.1 and the Kafka port + 552 " +
				"(9644 for 9092); if that port is in use, the node picks a free one and logs it.",
			field: func(s *Settings) any { return &s.AdminAddr },
		},
		{
			Name: "data.dir", Type: String, Own: true, Unset: true, Flag: "all",
			Doc:   "The data directory of this node. If unset: chronik-data/node-<id> in the working directory.",
			field: func(s *Settings) any { return &s.DataDir },
		},
		{
			Name: "log.dirs", Type: List, Unset: true,
			Doc: "The data directories, usually one for each disk, in any order. Use it instead of data.dir. " +
				"A node can gain directories at a restart. If unset: data.dir.",
			field: func(s *Settings) any { return &s.LogDirs },
		},
		{
			Name: "metadata.log.dir", Type: String, Unset: true,
			Doc: "The directory in which a new node stores its identity and the metadata log. A node that has them in one of " +
				"log.dirs keeps them there. If unset: the first of log.dirs.",
			field: func(s *Settings) any { return &s.MetadataDir },
		},
		{
			Name: "broker.rack", Type: String, Unset: true,
			Doc: "The rack or availability zone of this broker. Replicas of a partition are placed in different racks, and the " +
				"rack is reported to clients.",
			field: func(s *Settings) any { return &s.Rack },
		},
		{
			Name: "replica.selector.class", Type: String, Unset: true,
			Doc: "Selects the replica that consumers fetch from. With " + RackAwareSelector + ", a consumer fetches from an in-sync replica in its client.rack. If unset, or with any other class, " +
				"consumers fetch from the leader.",
			field: func(s *Settings) any { return &s.Selector },
		},
		{
			Name: "log.level", Type: String, Default: "info", Limit: oneOf("debug", "info", "warn", "error"), Own: true, Flag: "all",
			Doc:   "The minimum severity of log messages.",
			field: func(s *Settings) any { return &s.LogLevel },
		},
		{
			Name: "log.format", Type: String, Default: "text", Limit: oneOf("text", "json"), Own: true, Flag: "all",
			Doc:   "The format of the log on standard error: text for people, json for log collectors.",
			field: func(s *Settings) any { return &s.LogFormat },
		},
	}
}

// raftAddressProperties declares where the other nodes reach a node.
func raftAddressProperties() []Property {
	return []Property{
		{
			Name: "raft.addr", Type: String, Own: true, Unset: true, Limit: checked("host:port", checkListenAddr), Flag: "raft-cluster",
			Doc: "The address that the Raft gRPC server binds to. Other nodes connect to this port at " +
				"raft.advertised.host. If unset: 0.0.0.0:5001 for raft-cluster; standalone opens no Raft port.",
			field: func(s *Settings) any { return &s.RaftAddr },
		},
		{
			Name: "raft.advertised.host", Type: String, Own: true, Unset: true, Limit: checked("host", checkAdvertisedHost),
			Doc:   "The host at which other nodes reach the Raft port. If unset: the host that the inter-broker listener advertises.",
			field: func(s *Settings) any { return &s.RaftAdvertisedHost },
		},
		{
			Name: "raft.advertised.port", Type: Int, Own: true, Unset: true, Limit: between(1, 65535),
			Doc:   "The port at which other nodes reach the Raft port, if a container or a proxy maps it. If unset: the port of raft.addr.",
			field: func(s *Settings) any { return &s.RaftMappedPort },
		},
	}
}

// membershipProperties declares how a node becomes a member of its cluster.
func membershipProperties() []Property {
	return []Property{
		{
			Name: "peers", Type: List, Own: true, Unset: true, Limit: checked("id@host:port,...", checkPeer), Flag: "raft-cluster",
			Doc: "The initial voters of the cluster and their Raft addresses. Every node can have the same list: the listed nodes " +
				"bootstrap the cluster, and the others join it. An initial voter may omit itself. After a node's first start, " +
				"the list only helps to locate the other nodes.",
			field: func(s *Settings) any { return &s.Peers },
		},
		{
			Name: "join", Type: List, Own: true, Unset: true, Limit: checked("host:port,...", checkJoin), Flag: "raft-cluster",
			Doc: "The Raft addresses of members of an existing cluster, which this node joins on its first start. A name may " +
				"resolve to many nodes. If peers is set too, the initial voters bootstrap a cluster only when no member is " +
				"found at these addresses.",
			field: func(s *Settings) any { return &s.Join },
		},
		{
			Name: "join.await.all", Type: Boolean, Own: true, Default: "false",
			Doc: "Whether an initial voter bootstraps a cluster only after a node without a cluster has responded at every " +
				"join address. Otherwise, an address where nothing is listening does not prevent the bootstrap.",
			field: func(s *Settings) any { return &s.JoinAwaitAll },
		},
		{
			Name: "local.listener.only.own.certificate", Type: Boolean, Own: true, Default: "false",
			Doc: "Whether the SSL listener " + LocalListener + " accepts only clients that present its own certificate. Kafka's settings " +
				"give a dedicated controller this listener, and enable the restriction if the controller listener uses SASL.",
			field: func(s *Settings) any { return &s.OnlyOwnCertificate },
		},
		{
			Name: "replace.disk", Type: Boolean, Own: true, Default: "false", Flag: "raft-cluster",
			Doc: "Allows this node to start with an empty data directory in place of a lost one, and to restore its data from " +
				"the other nodes. Set it for one start only: an empty directory can also be an unmounted volume.",
			field: func(s *Settings) any { return &s.ReplaceDisk },
		},
		{
			Name: "replace.disk.auto", Type: Boolean, Own: true, Default: "false",
			Doc: "Allows an empty data directory to replace a lost one without replace.disk, unless the lost disk had the last " +
				"complete copy of a partition. It can stay set, and does not prevent the bootstrap. A volume that is merely " +
				"not mounted is then replaced too. With several directories, it also takes the place of 'node replace-disk'.",
			field: func(s *Settings) any { return &s.ReplaceDiskAuto },
		},
		{
			Name: "process.roles", Type: List, Unset: true, Limit: notEmpty(oneOf(RoleBroker, RoleController)),
			Doc: "The roles of this node. A node that is only a broker never votes in the metadata quorum. A node that is only " +
				"a controller is preferred as a voter, has no partitions, and is not advertised to clients. If unset: " +
				"broker,controller.",
			field:   func(s *Settings) any { return &s.ProcessRoles },
			derived: func(*Config) string { return RoleBroker + "," + RoleController },
		},
		{
			Name: "raft.voters", Type: Int, Own: true, Unset: true, Limit: voterCount(), Change: ClusterWide,
			Doc: "The number of voters in the metadata quorum: three tolerate one failure, and five tolerate two. The active " +
				"controller's value applies, so set it for the whole cluster. If unset: 3, or 5 in a cluster with at least five " +
				"initial voters or dedicated controllers, unless only three would survive the loss of a rack.",
			field: func(s *Settings) any { return &s.RaftVoters },
		},
		{
			Name: "cluster.id", Type: String, Own: true, Unset: true, Limit: checked("letters, digits and ._+/=-", checkClusterID),
			Doc: "The id of the cluster, like CLUSTER_ID of Kafka's images. A new cluster gets this id, and a node neither joins " +
				"another cluster nor starts on a data directory of one. All initial voters need the same value. If unset, a new " +
				"cluster gets a generated id.",
			field: func(s *Settings) any { return &s.ClusterID },
		},
	}
}

// clusterProperties declares the timing of Raft and its storage.
func clusterProperties() []Property {
	return []Property{
		{
			Name: "raft.heartbeat.timeout.ms", Type: Int, Default: "200", Limit: between(5, 60_000), Own: true,
			Doc: "How long a follower waits to hear from the Raft leader before it starts an election, randomized up to twice " +
				"this value. The wait grows up to fivefold while heartbeats arrive late, as on a busy machine, and is skipped " +
				"if the leader's process has exited. If the round trip between nodes exceeds 30 ms, set this property and " +
				"raft.election.timeout.ms to 1000, and raft.leader.lease.timeout.ms to 500.",
			field: func(s *Settings) any { return &s.RaftHeartbeatTimeout },
		},
		{
			Name: "raft.election.timeout.ms", Type: Int, Default: "200", Limit: between(5, 60_000), Own: true,
			Doc: "How long a candidate waits for votes before it starts a new term, randomized up to twice this value. Must be " +
				"at least raft.heartbeat.timeout.ms.",
			field: func(s *Settings) any { return &s.RaftElectionTimeout },
		},
		{
			Name: "raft.leader.lease.timeout.ms", Type: Int, Default: "160", Limit: between(5, 60_000), Own: true,
			Doc: "How long the Raft leader waits for responses from a majority, up to five times longer while responses arrive " +
				"late. It steps down after a further raft.heartbeat.timeout.ms. Must not exceed raft.heartbeat.timeout.ms.",
			field: func(s *Settings) any { return &s.RaftLeaderLeaseTimeout },
		},
		{
			Name: "raft.commit.timeout.ms", Type: Int, Default: "100", Limit: between(1, 60_000), Own: true,
			Doc: "How soon a follower in an idle cluster learns of commits that it missed, for example after a broken " +
				"connection, randomized up to twice this value. Lower values cost idle CPU. The controller announces each " +
				"commit immediately in any case.",
			field: func(s *Settings) any { return &s.RaftCommitTimeout },
		},
		{
			Name: "raft.snapshot.threshold", Type: Long, Default: "8192", Limit: atLeast(1), Own: true,
			Doc:   "The number of new log entries that triggers a metadata snapshot.",
			field: func(s *Settings) any { return &s.RaftSnapshotThreshold },
		},
		{
			Name: "raft.snapshot.interval.ms", Type: Int, Default: "30000", Limit: atLeast(5), Own: true,
			Doc:   "The interval between checks for whether a snapshot is due, randomized up to twice this value.",
			field: func(s *Settings) any { return &s.RaftSnapshotInterval },
		},
		{
			Name: "raft.trailing.logs", Type: Long, Default: "10240", Limit: atLeast(0), Own: true,
			Doc: "The number of metadata log entries retained after a snapshot, so that a node that was briefly offline can " +
				"catch up without one. 0 is treated as 1.",
			field: func(s *Settings) any { return &s.RaftTrailingLogs },
		},
		{
			Name: "raft.storage.stall.timeout.ms", Type: Int, Default: "300", Limit: between(10, 60_000), Own: true,
			Doc: "How long a write to the metadata log may take before the Raft leader transfers its leadership. It does so " +
				"only if other voters are writing faster at that moment.",
			field: func(s *Settings) any { return &s.RaftStorageStallTimeout },
		},
		{
			Name: "disk.stall.timeout.ms", Type: Int, Default: "10000", Limit: between(100, 600_000), Own: true,
			Doc: "How long disk writes may stall. Within this time the node closes its connections and ports and exits, so " +
				"that other nodes take over. /livez and /readyz fail after half of it. A slow disk that still completes " +
				"flushes does not count as stalled. A stalled directory other than the metadata directory goes offline instead.",
			field: func(s *Settings) any { return &s.DiskStallTimeout },
		},
		{
			Name: "metadata.log.max.record.bytes.between.snapshots", Type: Long, Default: "67108864", Kafka: "20971520", Limit: atLeast(1),
			Doc:   "The number of bytes of new log entries that triggers a metadata snapshot, regardless of the number of entries.",
			field: func(s *Settings) any { return &s.MetadataBytesBetweenSnapshots },
		},
	}
}

// sessionProperties declares the brokers' sessions with the controller.
func sessionProperties() []Property {
	return []Property{
		{
			Name: "broker.heartbeat.interval.ms", Type: Int, Default: "100", Kafka: "2000", Limit: atLeast(10),
			Doc:   "The interval between a broker's heartbeats to the controller. If the active controller has a lower value, that applies.",
			field: func(s *Settings) any { return &s.BrokerHeartbeatInterval },
		},
		{
			Name: "broker.session.timeout.ms", Type: Int, Default: "450", Kafka: "9000", Limit: atLeast(30),
			Doc: "How long the controller waits for a heartbeat before it fences a broker and moves the leadership of its " +
				"partitions. The wait grows up to fivefold while the broker's heartbeats arrive late, and is skipped if its " +
				"process has exited. Must be at least three heartbeat intervals. A broker also uses it to detect that it is isolated, " +
				"but never exceeds the active controller's value. Use the same value on all controllers.",
			field: func(s *Settings) any { return &s.BrokerSessionTimeout },
		},
		{
			Name: "initial.broker.registration.timeout.ms", Type: Int, Default: "60000", Limit: atLeast(1),
			Doc: "How long a starting node waits while another process is registered with its id, before it exits. The wait " +
				"for a controller has no limit.",
			field: func(s *Settings) any { return &s.InitialRegistrationTimeout },
		},
	}
}

// creationProperties declares how topics come and go.
func creationProperties() []Property {
	return []Property{
		{
			Name: "num.partitions", Type: Int, Default: "1", Limit: between(1, 10_000),
			Doc:   "The default number of partitions for new topics.",
			field: func(s *Settings) any { return &s.NumPartitions },
		},
		{
			Name: "default.replication.factor", Type: Short, Unset: true, Kafka: "1", Limit: between(1, 32767),
			Doc:   "The default replication factor for new topics. If unset: 3, or the number of nodes if there are fewer.",
			field: func(s *Settings) any { return &s.DefaultReplicationFactor },
		},
		{
			Name: "auto.create.topics.enable", Type: Boolean, Default: "true",
			Doc:   "Whether a missing topic is created when a client that allows automatic creation requests it.",
			field: func(s *Settings) any { return &s.AutoCreateTopics },
		},
		{
			Name: "delete.topic.enable", Type: Boolean, Default: "true",
			Doc:   "Whether topics can be deleted.",
			field: func(s *Settings) any { return &s.DeleteTopic },
		},
	}
}

// memoryProperties declares how much memory the process and its clients may use.
func memoryProperties() []Property {
	return []Property{
		{
			Name: "socket.request.max.bytes", Type: Int, Default: "104857600", Limit: atLeast(1024),
			Doc: "The maximum request size in bytes. A larger request closes its connection. Requests other than Produce are " +
				"also limited to half of queued.max.request.bytes.",
			field: func(s *Settings) any { return &s.SocketRequestMaxBytes },
		},
		{
			Name: "memory.limit", Type: Long, Default: "-1", Limit: atLeast(-1), Own: true,
			Doc: "The soft memory limit of the process in bytes; garbage collection runs more often near it. -1 means 90% of " +
				"the cgroup limit (a container's limit, or MemoryMax= or MemoryHigh= of a systemd unit), or no limit if the " +
				"cgroup has none; config show prints the result. 0 means no limit. GOMEMLIMIT overrides it for the garbage " +
				"collector only. Memory held for client requests is bounded by queued.max.request.bytes, which is capped at a " +
				"quarter of memory.limit. Consumer group members and committed offsets may each use a further sixteenth of " +
				"memory.limit (256 MiB without a limit, and at least half of the request memory). Beyond that, new ones are " +
				"rejected with a retriable error. The same applies to share partitions, which may use a quarter of " +
				"memory.limit on their leader and a sixteenth on their coordinator. The backup coordinator's catalog may use " +
				"a sixteenth; near that limit, small uploads are merged more often.",
			field: func(s *Settings) any { return &s.MemoryLimit },
		},
		{
			Name: "queued.max.request.bytes", Type: Long, Default: "-1", Limit: atLeast(-1),
			Doc: "The maximum memory in bytes for client requests and responses, including data that is being decoded and " +
				"responses that clients have not read. Requests wait for this memory, and a client that holds some without " +
				"making progress is disconnected while others wait. -1 means 64 MiB. The value is capped at a quarter of " +
				"memory.limit and is at least 8 MiB. A sixteenth of it, at most 16 MiB, caches recently appended records. " +
				"One larger request at a time may exceed it. Consumer group members and " +
				"committed offsets may each use half as much in addition, or their share of memory.limit if that is larger.",
			field: func(s *Settings) any { return &s.QueuedMaxRequestBytes },
		},
	}
}

// clientProperties declares the limits for connections and requests.
func clientProperties() []Property {
	return []Property{
		{
			Name: "connections.max.idle.ms", Type: Long, Default: "600000",
			Doc: "How long a connection may be idle before it is closed. 0 closes idle connections within two seconds; a " +
				"negative value never does.",
			field: func(s *Settings) any { return &s.ConnectionsMaxIdle },
		},
		{
			Name: "max.connections", Type: Int, Default: "2147483647", Limit: atLeast(1), Change: ClusterWide,
			Doc: "The maximum number of client connections on the broker. Further connections wait until one closes. With " +
				"several listeners, the one named by inter.broker.listener.name, or else PLAINTEXT, is exempt. A fifth of the " +
				"open file limit is always reserved for other uses.",
			field: func(s *Settings) any { return &s.MaxConnections },
		},
		{
			Name: "max.connections.per.ip", Type: Int, Default: "2147483647", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The maximum number of connections from one IP address. Further connections are closed. With 0, only the " +
				"addresses in max.connections.per.ip.overrides can connect.",
			field: func(s *Settings) any { return &s.MaxConnectionsPerIP },
		},
		{
			Name: "max.connections.per.ip.overrides", Type: String, Unset: true, Empty: true, Limit: checked("host:connections,...", checkOverrides), Change: ClusterWide,
			Doc: "Overrides of max.connections.per.ip for individual addresses or host names, as in " +
				"10.0.0.7:100,backup.example:5. Host names are resolved at startup.",
			field: func(s *Settings) any { return &s.MaxConnectionsPerIPOverrides },
		},
		{
			Name: "max.connection.creation.rate", Type: Int, Default: "2147483647", Limit: atLeast(1), Change: ClusterWide,
			Doc: "The maximum number of new connections per second. Further connections wait, unless an earlier second had " +
				"fewer. The listener that is exempt from max.connections is not counted.",
			field: func(s *Settings) any { return &s.MaxConnectionCreationRate },
		},
		{
			Name: "fetch.max.bytes", Type: Int, Default: "57671680", Limit: atLeast(1024),
			Doc:   "The maximum size of a fetch response in bytes, whatever the client requests. A larger first batch is returned whole.",
			field: func(s *Settings) any { return &s.FetchMaxBytes },
		},
		{
			Name: "max.request.partition.size.limit", Type: Int, Default: "2000", Limit: atLeast(1),
			Doc: "The maximum number of partitions in one DescribeTopicPartitions response, whatever the client requests. The " +
				"rest follow on later pages.",
			field: func(s *Settings) any { return &s.MaxRequestPartitions },
		},
		{
			Name: "max.incremental.fetch.session.cache.slots", Type: Int, Default: "1000", Limit: atLeast(0),
			Doc: "The maximum number of fetch sessions on the broker. A consumer without a session sends its full partition " +
				"list with each fetch.",
			field: func(s *Settings) any { return &s.FetchSessionCacheSlots },
		},
		{
			Name: "metrics.kafka.series.max", Type: Int, Default: "20000", Limit: between(0, 1_000_000), Own: true,
			Doc: "The maximum number of topic series, and separately of consumer group series, among the kafka_exporter " +
				"metrics on the admin port (kafka_topic_partition_*, kafka_consumergroup_*). Topics and groups beyond the " +
				"limit are omitted entirely and counted by chronik_kafka_exporter_left_out. 0 disables these metrics.",
			field: func(s *Settings) any { return &s.MetricsKafkaSeries },
		},
	}
}

// windowProperties declares the windows over which client quotas are measured.
func windowProperties() []Property {
	return []Property{
		{
			Name: "quota.window.num", Type: Int, Default: "11", Limit: between(1, 3600),
			Doc:   "The number of windows over which rates are measured for client quotas.",
			field: func(s *Settings) any { return &s.QuotaWindows },
		},
		{
			Name: "quota.window.size.seconds", Type: Int, Default: "1", Limit: atLeast(1),
			Doc:   "The length of each client quota window.",
			field: func(s *Settings) any { return &s.QuotaWindow },
		},
		{
			Name: "controller.quota.window.num", Type: Int, Default: "11", Limit: between(1, 3600),
			Doc:   "The number of windows for which an idle client accumulates its controller_mutation_rate quota as a burst allowance.",
			field: func(s *Settings) any { return &s.ControllerQuotaWindows },
		},
		{
			Name: "controller.quota.window.size.seconds", Type: Int, Default: "1", Limit: atLeast(1),
			Doc:   "The length of each controller mutation quota window.",
			field: func(s *Settings) any { return &s.ControllerQuotaWindow },
		},
	}
}

// coordinatorProperties declares consumer groups and their offsets.
func coordinatorProperties() []Property {
	return []Property{
		{
			Name: "group.min.session.timeout.ms", Type: Int, Default: "6000", Limit: atLeast(0),
			Doc:   "The minimum session timeout that a member of the classic protocol may request.",
			field: func(s *Settings) any { return &s.GroupMinSessionTimeout },
		},
		{
			Name: "group.max.session.timeout.ms", Type: Int, Default: "1800000", Limit: atLeast(1),
			Doc:   "The maximum session timeout that a member of the classic protocol may request.",
			field: func(s *Settings) any { return &s.GroupMaxSessionTimeout },
		},
		{
			Name: "group.initial.rebalance.delay.ms", Type: Int, Default: "3000", Limit: atLeast(0),
			Doc:   "How long the first rebalance of an empty classic group waits for more members to join.",
			field: func(s *Settings) any { return &s.GroupInitialRebalanceDelay },
		},
		{
			Name: "group.max.size", Type: Int, Default: "2147483647", Limit: atLeast(1),
			Doc:   "The maximum number of members in a classic group. Values above 10,000 act as 10,000.",
			field: func(s *Settings) any { return &s.GroupMaxSize },
		},
		{
			Name: "offsets.topic.replication.factor", Type: Short, Unset: true, Kafka: "3", Limit: between(1, 32767),
			Doc: "The replication factor of __consumer_offsets when it is created. If unset: 3, or the number of nodes if " +
				"there are fewer, growing as nodes are added.",
			field: func(s *Settings) any { return &s.OffsetsTopicReplicationFactor },
		},
		{
			Name: "offsets.topic.num.partitions", Type: Int, Default: "50", Limit: between(1, 10_000),
			Doc: "The number of partitions of __consumer_offsets when it is created. It must not change afterward, because a " +
				"group's id determines its partition.",
			field: func(s *Settings) any { return &s.OffsetsTopicPartitions },
		},
		{
			Name: "offsets.topic.segment.bytes", Type: Int, Default: "104857600", Limit: atLeast(1 << 20),
			Doc:   "The segment.bytes of __consumer_offsets.",
			field: func(s *Settings) any { return &s.OffsetsTopicSegmentBytes },
		},
		{
			Name: "offset.metadata.max.bytes", Type: Int, Default: "4096", Limit: atLeast(0),
			Doc:   "The maximum size in bytes of the metadata that a consumer can store with a committed offset.",
			field: func(s *Settings) any { return &s.OffsetMetadataMaxBytes },
		},
		{
			Name: "offsets.retention.minutes", Type: Int, Default: "10080", Limit: atLeast(1),
			Doc: "How long committed offsets are retained after their group becomes empty, or after the commit for consumers " +
				"that assign partitions manually.",
			field: func(s *Settings) any { return &s.OffsetsRetention },
		},
		{
			Name: "offsets.retention.check.interval.ms", Type: Long, Default: "600000", Limit: atLeast(1),
			Doc:   "The interval between checks for expired committed offsets.",
			field: func(s *Settings) any { return &s.OffsetsRetentionCheck },
		},
		{
			Name: "offsets.commit.timeout.ms", Type: Int, Default: "5000", Limit: atLeast(1),
			Doc:   "How long an offset commit may take before it fails with a timeout.",
			field: func(s *Settings) any { return &s.OffsetsCommitTimeout },
		},
	}
}
