package config

const (
	noTiering = "Tiered storage is built in and has no equivalent setting" + shownOnly
	noPauses  = "An unclean leader election is held as soon as it is allowed" + shownOnly
)

// recordProperties declares the properties of accepted records and batches.
func recordProperties() []Property {
	return []Property{
		{
			Name: "write.caching", Type: Boolean, Default: "false", Own: true, Change: ClusterWide,
			Doc: "The default write.caching of topics. With false, a write is acknowledged and readable once it is on disk. " +
				"With true, that happens once it is in the page cache; it reaches the leader's disk within 256 KiB or 100 ms " +
				"and a follower's within 4 MiB or 100 ms, and is lost if the power fails first.",
			field: func(s *Settings) any { return &s.WriteCaching },
		},
		{
			Name: "produce.validation", Type: String, Default: "header", Own: true, Limit: oneOf("header", "records"), Change: ClusterWide,
			Doc: "The default produce.validation of topics. header validates the header, length and CRC of a produced batch; " +
				"records also validates every record, as Kafka does.",
			field: func(s *Settings) any { return &s.ProduceValidation },
		},
		{
			Name: "message.max.bytes", Type: Int, Default: "1048588", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "The maximum size of a record batch in bytes, after compression by the producer.",
			field: func(s *Settings) any { return &s.MessageMaxBytes },
		},
		{
			Name: "max.decompressed.message.bytes", Type: Int, Default: "2147483639", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The maximum decompressed size of a batch in bytes, for batches that the broker decompresses (see " +
				"produce.validation). Capped at 32 MiB.",
			field: func(s *Settings) any { return &s.MaxDecompressedBytes },
		},
		{
			Name: "compression.type", Type: String, Default: "producer", Change: ClusterWide,
			Limit: oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
			Doc:   "The compression codec of batches in the log; producer keeps the producer's codec.",
			field: func(s *Settings) any { return &s.CompressionType },
		},
		{
			Name: "compression.gzip.level", Type: Int, Default: "-1", Change: ClusterWide,
			Limit: checkedLevel(-1, 1, 9), Doc: "The compression level if compression.type is gzip.",
			field: func(s *Settings) any { return &s.CompressionGzipLevel },
		},
		{
			Name: "compression.lz4.level", Type: Int, Default: "9", Change: ClusterWide,
			Limit: between(1, 17), Doc: "The compression level if compression.type is lz4.",
			field: func(s *Settings) any { return &s.CompressionLZ4Level },
		},
		{
			Name: "compression.zstd.level", Type: Int, Default: "3", Change: ClusterWide,
			Limit: between(-131072, 22), Doc: "The compression level if compression.type is zstd.",
			field: func(s *Settings) any { return &s.CompressionZstdLevel },
		},
		{
			Name: "log.message.timestamp.type", Type: String, Default: "CreateTime", Limit: oneOf("CreateTime", "LogAppendTime"), Change: ClusterWide,
			Doc:   "Whether records keep the producer's timestamp (CreateTime) or get the broker's (LogAppendTime).",
			field: func(s *Settings) any { return &s.LogTimestampType },
		},
		{
			Name: "log.message.timestamp.before.max.ms", Type: Long, Default: "9223372036854775807", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "With CreateTime, how far a record's timestamp may be behind the broker's clock.",
			field: func(s *Settings) any { return &s.LogTimestampBeforeMax },
		},
		{
			Name: "log.message.timestamp.after.max.ms", Type: Long, Default: "3600000", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "With CreateTime, how far a record's timestamp may be ahead of the broker's clock.",
			field: func(s *Settings) any { return &s.LogTimestampAfterMax },
		},
		{
			Name: "producer.id.expiration.ms", Type: Int, Default: "86400000", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "How long a partition retains the state of an idempotent producer that has stopped writing to it.",
			field: func(s *Settings) any { return &s.ProducerIDExpiration },
		},
	}
}

// segmentProperties declares the files of a log.
func segmentProperties() []Property {
	return []Property{
		{
			Name: "log.segment.bytes", Type: Int, Default: "1073741824", Limit: atLeast(1 << 20), Change: ClusterWide,
			Doc:   "The segment size in bytes at which a log rolls a new segment.",
			field: func(s *Settings) any { return &s.LogSegmentBytes },
		},
		{
			Name: "log.roll.ms", Type: Long, Unset: true, Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The segment age in milliseconds at which a log rolls a new segment. If unset: log.roll.hours.",
			field: func(s *Settings) any { return &s.LogRollMillis },
		},
		{
			Name: "log.roll.hours", Type: Int, Default: "168", Limit: atLeast(1),
			Doc:   "The segment age in hours at which a log rolls a new segment.",
			field: func(s *Settings) any { return &s.LogRollHours },
		},
		{
			Name: "log.roll.jitter.ms", Type: Long, Unset: true, Limit: atLeast(0), Change: ClusterWide,
			Doc: "The maximum random jitter subtracted from log.roll.ms, so that segments do not all roll at the same time. If " +
				"unset: log.roll.jitter.hours.",
			field: func(s *Settings) any { return &s.LogRollJitterMillis },
		},
		{
			Name: "log.roll.jitter.hours", Type: Int, Default: "0", Limit: atLeast(0),
			Doc:   "The same as log.roll.jitter.ms, in hours.",
			field: func(s *Settings) any { return &s.LogRollJitterHours },
		},
		{
			Name: "log.index.size.max.bytes", Type: Int, Default: "10485760", Limit: atLeast(4), Change: ClusterWide,
			Doc:   "The maximum size of a segment's offset index in bytes. The log rolls a new segment when the index is full.",
			field: func(s *Settings) any { return &s.LogIndexSizeMaxBytes },
		},
		{
			Name: "log.index.interval.bytes", Type: Int, Default: "4096", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "The number of bytes of records between entries of the offset index.",
			field: func(s *Settings) any { return &s.LogIndexIntervalBytes },
		},
		{
			Name: "log.preallocate", Type: Boolean, Default: "false", Change: ClusterWide,
			Doc:   "Whether disk space is preallocated for a new segment.",
			field: func(s *Settings) any { return &s.LogPreallocate },
		},
		{
			Name: "log.flush.interval.messages", Type: Long, Default: "9223372036854775807", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "With write.caching=true, the maximum number of records appended to a partition between flushes.",
			field: func(s *Settings) any { return &s.LogFlushMessages },
		},
		{
			Name: "log.flush.interval.ms", Type: Long, Unset: true, Limit: atLeast(0), Change: ClusterWide,
			Doc:   "With write.caching=true, the maximum time before records are flushed to disk. If unset: log.flush.scheduler.interval.ms.",
			field: func(s *Settings) any { return &s.LogFlushMillis },
		},
		{
			Name: "log.flush.linger.ms", Type: Int, Default: "5", Own: true, Limit: between(0, 100), Change: ClusterWide,
			Doc: "The maximum time that a leader delays the flush and replication of a batching producer's records, so that others can " +
				"share them. Synchronous writes, offset commits and transactions are not delayed. 0 disables the delay.",
			field: func(s *Settings) any { return &s.LogFlushLinger },
		},
		{
			Name: "log.flush.anchor.enable", Type: Boolean, Default: "true", Own: true,
			Doc: "Whether a lightly loaded node on Linux slows down the Go runtime's monitor thread while it flushes often, which saves CPU. " +
				"GOMAXPROCS is 3 higher meanwhile.",
			field: func(s *Settings) any { return &s.LogFlushAnchor },
		},
		{
			Name: "log.flush.scheduler.interval.ms", Type: Long, Default: "9223372036854775807", Limit: atLeast(1),
			Doc:   "The default of log.flush.interval.ms.",
			field: func(s *Settings) any { return &s.LogFlushSchedulerMillis },
		},
		{
			Name: "num.recovery.threads.per.data.dir", Type: Int, Default: "8", Kafka: "2", Limit: between(1, 256), Change: ClusterWide,
			Doc: "The number of logs that are opened and recovered concurrently at startup, in each data directory. Several " +
				"directories use fewer if memory.limit has less than 16 MiB for each such log. A value set at runtime is stored " +
				"but has no effect, because recovery runs before the node loads dynamic configuration.",
			field: func(s *Settings) any { return &s.RecoveryThreadsPerDir },
		},
	}
}

// retentionProperties declares how long records are kept.
func retentionProperties() []Property {
	return []Property{
		{
			Name: "log.cleanup.policy", Type: List, Default: "delete", Limit: cleanupPolicy(), Change: ClusterWide,
			Doc: "The cleanup policy for old records: delete removes segments that exceed the retention limits, compact keeps " +
				"only the latest record of each key, and compact,delete does both.",
			field: func(s *Settings) any { return &s.LogCleanupPolicy },
		},
		{
			Name: "log.retention.ms", Type: Long, Unset: true, Limit: atLeast(-1), Change: ClusterWide,
			Doc:   "The retention time in milliseconds; -1 means no limit. If unset: log.retention.minutes.",
			field: func(s *Settings) any { return &s.LogRetentionMillis },
		},
		{
			Name: "log.retention.minutes", Type: Int, Unset: true, Limit: atLeast(-1),
			Doc:   "The retention time in minutes. If unset: log.retention.hours.",
			field: func(s *Settings) any { return &s.LogRetentionMinutes },
		},
		{
			Name: "log.retention.hours", Type: Int, Default: "168", Limit: atLeast(-1),
			Doc:   "The retention time in hours; -1 means no limit.",
			field: func(s *Settings) any { return &s.LogRetentionHours },
		},
		{
			Name: "log.retention.bytes", Type: Long, Default: "-1", Limit: atLeast(-1), Change: ClusterWide,
			Doc:   "The retention size of a partition in bytes; -1 means no limit.",
			field: func(s *Settings) any { return &s.LogRetentionBytes },
		},
		{
			Name: "log.retention.future.timestamps", Type: String, Default: "auto", Own: true, Limit: oneOf("auto", "trust", "ignore"), Change: ClusterWide,
			Doc:   "The default retention.future.timestamps of topics.",
			field: func(s *Settings) any { return &s.LogFutureTimestamps },
		},
		{
			Name: "log.retention.check.interval.ms", Type: Long, Default: "300000", Limit: atLeast(1),
			Doc:   "The interval between retention checks.",
			field: func(s *Settings) any { return &s.LogRetentionCheck },
		},
		{
			Name: "log.segment.delete.delay.ms", Type: Long, Default: "60000", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "How long the files of a deleted segment stay on disk, so that reads in progress can finish.",
			field: func(s *Settings) any { return &s.LogSegmentDeleteDelay },
		},
	}
}

// cleanerProperties declares compaction.
func cleanerProperties() []Property {
	return []Property{
		{
			Name: "log.cleaner.delete.retention.ms", Type: Long, Default: "86400000", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "How long compaction retains tombstones.",
			field: func(s *Settings) any { return &s.CleanerDeleteRetention },
		},
		{
			Name: "log.cleaner.min.compaction.lag.ms", Type: Long, Default: "0", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "The minimum time that a record stays uncompacted.",
			field: func(s *Settings) any { return &s.CleanerMinCompactionLag },
		},
		{
			Name: "log.cleaner.max.compaction.lag.ms", Type: Long, Default: "9223372036854775807", Limit: atLeast(1), Change: ClusterWide,
			Doc:   "The maximum time before a record becomes due for compaction.",
			field: func(s *Settings) any { return &s.CleanerMaxCompactionLag },
		},
		{
			Name: "log.cleaner.min.cleanable.ratio", Type: Double, Default: "0.5", Limit: fraction(), Change: ClusterWide,
			Doc:   "The minimum fraction of a log that must be uncompacted before the log is eligible for compaction.",
			field: func(s *Settings) any { return &s.CleanerMinCleanableRatio },
		},
		{
			Name: "log.cleaner.enable", Type: Boolean, Default: "true",
			Doc:   "Whether log compaction runs. If false, compacted topics, including __consumer_offsets, grow without limit.",
			field: func(s *Settings) any { return &s.CleanerEnable },
		},
		{
			// One is faster than a disk. A second would need another offset map, and take its core from the requests.
			Name: "log.cleaner.threads", Type: Int, Default: "1", Limit: atLeast(0), Change: ClusterWide,
			NoEffect: "Logs are compacted one at a time" + shownOnly,
			Doc:      "The number of logs that are compacted concurrently.",
			field:    func(s *Settings) any { return &s.CleanerThreads },
		},
		{
			Name: "log.cleaner.backoff.ms", Type: Long, Default: "15000", Limit: atLeast(0), Change: ClusterWide,
			Doc:   "How long the log cleaner sleeps when no log needs compaction.",
			field: func(s *Settings) any { return &s.CleanerBackoff },
		},
		{
			Name: "log.cleaner.dedupe.buffer.size", Type: Long, Default: "134217728", Limit: atLeast(1 << 20), Change: ClusterWide,
			Doc: "The maximum memory in bytes for the keys of the log being compacted, at 24 bytes per key. It is allocated on " +
				"demand and released afterward. A log with more keys takes several passes.",
			field: func(s *Settings) any { return &s.CleanerDedupeBytes },
		},
		{
			Name: "log.cleaner.io.buffer.size", Type: Int, Default: "524288", Limit: atLeast(1024), Change: ClusterWide,
			Doc:   "The combined size of the log cleaner's read and write buffers in bytes.",
			field: func(s *Settings) any { return &s.CleanerBufferBytes },
		},
		{
			Name: "log.cleaner.io.buffer.load.factor", Type: Double, Default: "0.9", Limit: between(0, 1), Change: ClusterWide,
			Doc:   "The maximum load factor of the log cleaner's deduplication buffer. A higher value fits more keys per pass and slows lookups.",
			field: func(s *Settings) any { return &s.CleanerLoadFactor },
		},
		{
			Name: "log.cleaner.io.max.bytes.per.second", Type: Double, Default: "1.7976931348623157e+308", Change: ClusterWide,
			Doc:   "The maximum combined read and write rate of the log cleaner in bytes per second; 0 or less means no limit.",
			field: func(s *Settings) any { return &s.CleanerBytesPerSecond },
		},
	}
}

// replicaProperties declares the properties of replicas.
func replicaProperties() []Property {
	return []Property{
		{
			Name: "min.insync.replicas", Type: Int, Unset: true, Kafka: "1", Limit: atLeast(1), Change: ClusterWide,
			Doc: "The minimum ISR size for a write with acks=all, capped at the replication factor. If unset: 2 for topics " +
				"with 3 or more replicas, otherwise 1. A node's startup value applies only when the cluster is bootstrapped. " +
				"Change it afterward with 'chronik-server config set', for the cluster or for a topic.",
			field: func(s *Settings) any { return &s.MinInsyncReplicas },
		},
		{
			Name: "unclean.leader.election.enable", Type: Boolean, Default: "false", Change: ClusterWide,
			Doc: "Whether a replica outside the ISR may become leader when no other is available, which can lose acknowledged " +
				"records. A node's startup value applies only when the cluster is bootstrapped. Change it afterward with " +
				"'chronik-server config set', for the cluster or for a topic.",
			field: func(s *Settings) any { return &s.UncleanLeaderElection },
		},
		{
			Name: "auto.leader.rebalance.enable", Type: Boolean, Default: "true",
			Doc: "Whether leadership returns automatically to the preferred leader, the first replica of a partition, after it " +
				"has been in the ISR for 5 s.",
			field: func(s *Settings) any { return &s.AutoLeaderRebalance },
		},
		{
			Name: "leader.imbalance.check.interval.seconds", Type: Long, Default: "10", Kafka: "300", Limit: atLeast(1),
			Doc:   "The interval at which the controller checks for partitions that are not led by their preferred leader.",
			field: func(s *Settings) any { return &s.LeaderImbalanceCheck },
		},
		{
			Name: "leader.imbalance.per.broker.percentage", Type: Int, Default: "10",
			Doc:   "The percentage of a broker's preferred partitions that may have another leader before leadership is rebalanced.",
			field: func(s *Settings) any { return &s.LeaderImbalancePercentage },
		},
	}
}
