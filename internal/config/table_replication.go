package config

// Reasons why properties of Kafka's replicas have no effect.
const (
	noFetchWait   = "Leaders send records to followers immediately, over one connection for all partitions" + shownOnly
	noReplicaSize = "The operating system sizes socket buffers and closes unresponsive connections" + shownOnly
	noOtherDir    = "A node has one data directory, so replicas never move within a node" + shownOnly
	noQuotaWindow = "Replication quotas are always measured over one second" + shownOnly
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
	}
}
