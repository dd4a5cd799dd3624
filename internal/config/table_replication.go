package config

// Reasons why properties of Kafka's replicas have no effect.
const (
	noFetchWait    = "Leaders send records to followers immediately, over one connection for all partitions" + shownOnly
	noReplicaSize  = "The operating system sizes socket buffers and closes unresponsive connections" + shownOnly
	oneMoveAtATime = "A node moves one replica at a time between its directories, at an even rate" + shownOnly
	noQuotaWindow  = "Replication quotas are always measured over one second" + shownOnly
)

// replicationProperties declares how replicas follow their leaders.
func replicationProperties() []Property {
	return []Property{
		{
			Name: "replica.lag.time.max.ms", Type: Long, Default: "10000", Kafka: "30000", Limit: atLeast(1),
			Doc: "How long a follower may lag behind its leader before it is removed from the ISR. " +
				"A follower behind a broken link is removed within two seconds if min.insync.replicas still holds.",
			field: func(s *Settings) any { return &s.ReplicaLagTimeMax },
		},
		{
			Name: "replica.fetch.max.bytes", Type: Int, Default: "1048576", Limit: atLeast(0),
			Doc:   "The maximum number of bytes per partition that a follower fetches at a time. A larger batch is returned whole.",
			field: func(s *Settings) any { return &s.ReplicaFetchMaxBytes },
		},
		{
			Name: "replica.fetch.response.max.bytes", Type: Int, Default: "10485760", Limit: atLeast(0),
			Doc: "The maximum number of bytes that a follower fetches from one leader at a time, across all partitions. A " +
				"larger batch is returned alone.",
			field: func(s *Settings) any { return &s.ReplicaFetchResponseMaxBytes },
		},
		{
			Name: "replica.fetch.memory.bytes", Type: Long, Default: "67108864", Own: true, Limit: atLeast(1 << 20),
			Doc: "The maximum memory in bytes for records that this node has fetched from leaders and not yet written to disk. " +
				"A batch that does not fit is fetched alone.",
			field: func(s *Settings) any { return &s.ReplicaFetchMemory },
		},
		{
			Name: "replica.fetch.backoff.ms", Type: Int, Default: "1000", Limit: atLeast(0),
			Doc:   "The maximum backoff before a follower retries a failed partition or an unreachable leader. The initial backoff is 20 ms.",
			field: func(s *Settings) any { return &s.ReplicaFetchBackoff },
		},
		{
			Name: "replica.high.watermark.checkpoint.interval.ms", Type: Long, Default: "5000",
			Doc: "The interval between checkpoints of the high watermarks of replicated partitions while they advance; 0 means " +
				"the default. After a crash, a node uses the last checkpoint until the other replicas report more.",
			field: func(s *Settings) any { return &s.WatermarkCheckpoint },
		},
		{
			Name: "leader.replication.throttled.rate", Type: Long, Default: "9223372036854775807", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The maximum bytes per second that this node sends to out-of-sync replicas of the partitions in " +
				"leader.replication.throttled.replicas.",
			field: func(s *Settings) any { return &s.LeaderThrottledRate },
		},
		{
			Name: "follower.replication.throttled.rate", Type: Long, Default: "9223372036854775807", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The maximum bytes per second that this node fetches for its out-of-sync replicas of the partitions in " +
				"follower.replication.throttled.replicas.",
			field: func(s *Settings) any { return &s.FollowerThrottledRate },
		},
		{
			Name: "replica.copy.rate", Type: Long, Default: "0", Own: true, Limit: checkedLevel(0, 1<<20, 1<<40), Change: ClusterWide,
			Doc: "The maximum bytes per second that this node copies for the replicas that reassignments, drains and rebalances add to it. " +
				"With 0 the rate adapts to the disk: copies use about a fifth of its time while clients write, and all of it otherwise. " +
				"A replica never catches up if its producers write faster than a fixed rate.",
			field: func(s *Settings) any { return &s.ReplicaCopyRate },
		},
		{
			Name: "cluster.balance.auto", Type: Boolean, Unset: true, Own: true, Change: ClusterWide,
			Doc: "Whether the controller rebalances the cluster after a node joins and when a disk is more than 85 % full. " +
				"The default is true for clusters that were created by 0.3.0 or later, and false for upgraded clusters.",
			field: func(s *Settings) any { return &s.AutoBalance },
		},
		{
			Name: "cordoned.log.dirs", Type: List, Unset: true, Empty: true, Change: PerBroker,
			Doc: "The data directories that receive no new replicas, or * for all. If that leaves none, the node is cordoned, " +
				"as by 'node cordon'. Any value cordons a node that has never had several directories.",
			field: func(s *Settings) any { return &s.CordonedLogDirs },
		},
		{
			Name: "drained.log.dirs", Type: List, Unset: true, Empty: true, Own: true, Change: PerBroker,
			Doc: "The data directories whose replicas move to the node's other directories. Those of an offline directory are " +
				"copied from other nodes. 'node drain --dir' sets it.",
			field: func(s *Settings) any { return &s.DrainedLogDirs },
		},
		{
			Name: "replica.alter.log.dirs.io.max.bytes.per.second", Type: Long, Default: "9223372036854775807", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "The maximum rate of moves between the data directories of a node, in bytes per second. 0 means no limit.",
			field: func(s *Settings) any { return &s.LogDirMoveRate },
		},
	}
}
