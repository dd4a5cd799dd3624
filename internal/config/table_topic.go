package config

import (
	"fmt"
	"slices"
	"strings"
)

// topicProperties declares every topic configuration of Kafka 4.4, and Chronik's own.
func topicProperties() []Property {
	return slices.Concat(topicRecordProperties(), topicSegmentProperties(), topicRetentionProperties(), topicReplicaProperties(), topicSchemaProperties())
}

// topicRecordProperties declares the properties of a topic's records and batches.
func topicRecordProperties() []Property {
	return []Property{
		{
			Name: "write.caching", Type: Boolean, Own: true, Synonyms: []string{"write.caching"},
			Doc: "With false, a write is acknowledged and readable once it is on disk. With true, that happens once it is in " +
				"the page cache; it reaches the leader's disk within 256 KiB or 100 ms and a follower's within 4 MiB or 100 " +
				"ms, and is lost if the power fails first. __schema_registry is always flushed.",
			topic: func(t *Topic) any { return &t.WriteCaching }, from: func(s *Settings) any { return &s.WriteCaching },
		},
		{
			Name: "produce.validation", Type: String, Own: true, Limit: oneOf("header", "records"), Synonyms: []string{"produce.validation"},
			Doc: "How much of a produced batch is validated. header validates its header, length and CRC, so only consumers " +
				"detect faulty compression. records also validates every record, as Kafka does; the decompression costs more " +
				"than all other processing of the batch. Batches that are decompressed anyway (compaction, compression.type) " +
				"are always validated in full.",
			topic: func(t *Topic) any { return &t.ProduceValidation }, from: func(s *Settings) any { return &s.ProduceValidation },
		},
		{
			Name: "max.message.bytes", Type: Int, Limit: atLeast(0), Synonyms: []string{"message.max.bytes"},
			Doc:   "The maximum size of a record batch in bytes, after compression by the producer.",
			topic: func(t *Topic) any { return &t.MaxMessageBytes }, from: func(s *Settings) any { return &s.MessageMaxBytes },
		},
		{
			Name: "max.decompressed.message.bytes", Type: Int, Limit: atLeast(0), Synonyms: []string{"max.decompressed.message.bytes"},
			Doc: "The maximum decompressed size of a batch in bytes, for batches that the broker decompresses (see " +
				"produce.validation). Capped at 32 MiB.",
			topic: func(t *Topic) any { return &t.MaxDecompressedBytes }, from: func(s *Settings) any { return &s.MaxDecompressedBytes },
		},
		{
			Name: "compression.type", Type: String, Synonyms: []string{"compression.type"},
			Limit: oneOf("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"),
			Doc: "The compression codec of batches in the log; producer keeps the producer's codec. A batch with another codec " +
				"is recompressed, which costs more than all other processing of the batch.",
			topic: func(t *Topic) any { return &t.CompressionType }, from: func(s *Settings) any { return &s.CompressionType },
		},
		{
			Name: "compression.gzip.level", Type: Int, Limit: checkedLevel(-1, 1, 9), Synonyms: []string{"compression.gzip.level"},
			Doc:   "The compression level if compression.type is gzip.",
			topic: func(t *Topic) any { return &t.CompressionGzipLevel }, from: func(s *Settings) any { return &s.CompressionGzipLevel },
		},
		{
			Name: "compression.lz4.level", Type: Int, Limit: between(1, 17), Synonyms: []string{"compression.lz4.level"},
			Doc:   "The compression level if compression.type is lz4.",
			topic: func(t *Topic) any { return &t.CompressionLZ4Level }, from: func(s *Settings) any { return &s.CompressionLZ4Level },
		},
		{
			Name: "compression.zstd.level", Type: Int, Limit: between(-131072, 22), Synonyms: []string{"compression.zstd.level"},
			Doc:   "The compression level if compression.type is zstd.",
			topic: func(t *Topic) any { return &t.CompressionZstdLevel }, from: func(s *Settings) any { return &s.CompressionZstdLevel },
		},
		{
			Name: "message.timestamp.type", Type: String, Limit: oneOf("CreateTime", "LogAppendTime"), Synonyms: []string{"log.message.timestamp.type"},
			Doc:   "Whether records keep the producer's timestamp (CreateTime) or get the broker's (LogAppendTime).",
			topic: func(t *Topic) any { return &t.TimestampType }, from: func(s *Settings) any { return &s.LogTimestampType },
		},
		{
			Name: "message.timestamp.before.max.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.message.timestamp.before.max.ms"},
			Doc:   "With CreateTime, how far a record's timestamp may be behind the broker's clock.",
			topic: func(t *Topic) any { return &t.TimestampBeforeMaxMillis }, from: func(s *Settings) any { return &s.LogTimestampBeforeMax },
		},
		{
			Name: "message.timestamp.after.max.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.message.timestamp.after.max.ms"},
			Doc:   "With CreateTime, how far a record's timestamp may be ahead of the broker's clock.",
			topic: func(t *Topic) any { return &t.TimestampAfterMaxMillis }, from: func(s *Settings) any { return &s.LogTimestampAfterMax },
		},
		{
			Name: "errors.deadletterqueue.group.enable", Type: Boolean, Default: "false",
			Doc:   "Whether share groups may use the topic as their dead-letter queue.",
			topic: func(t *Topic) any { return &t.DeadLetterQueue },
		},
	}
}

// topicSegmentProperties declares the files of a topic's logs.
func topicSegmentProperties() []Property {
	return []Property{
		{
			Name: "segment.bytes", Type: Int, Limit: atLeast(1 << 20), Synonyms: []string{"log.segment.bytes"},
			Doc:   "The segment size in bytes at which a log rolls a new segment.",
			topic: func(t *Topic) any { return &t.SegmentBytes }, from: func(s *Settings) any { return &s.LogSegmentBytes },
		},
		{
			Name: "segment.ms", Type: Long, Limit: atLeast(1), Synonyms: []string{"log.roll.ms", "log.roll.hours"},
			Doc:   "The segment age in milliseconds at which a log rolls a new segment.",
			topic: func(t *Topic) any { return &t.SegmentMillis }, from: func(s *Settings) any { return &s.LogRollMillis },
		},
		{
			Name: "segment.jitter.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.roll.jitter.ms", "log.roll.jitter.hours"},
			Doc:   "The maximum random jitter subtracted from segment.ms, so that segments do not all roll at the same time.",
			topic: func(t *Topic) any { return &t.SegmentJitterMillis }, from: func(s *Settings) any { return &s.LogRollJitterMillis },
		},
		{
			Name: "segment.index.bytes", Type: Int, Limit: atLeast(4), Synonyms: []string{"log.index.size.max.bytes"},
			Doc:   "The maximum size of a segment's offset index in bytes. The log rolls a new segment when the index is full.",
			topic: func(t *Topic) any { return &t.SegmentIndexBytes }, from: func(s *Settings) any { return &s.LogIndexSizeMaxBytes },
		},
		{
			Name: "index.interval.bytes", Type: Int, Limit: atLeast(0), Synonyms: []string{"log.index.interval.bytes"},
			Doc:   "The number of bytes of records between entries of the offset index.",
			topic: func(t *Topic) any { return &t.IndexIntervalBytes }, from: func(s *Settings) any { return &s.LogIndexIntervalBytes },
		},
		{
			Name: "preallocate", Type: Boolean, Synonyms: []string{"log.preallocate"},
			Doc:   "Whether disk space is preallocated for a new segment.",
			topic: func(t *Topic) any { return &t.Preallocate }, from: func(s *Settings) any { return &s.LogPreallocate },
		},
		{
			Name: "flush.messages", Type: Long, Limit: atLeast(1), Synonyms: []string{"log.flush.interval.messages"},
			Doc: "With write.caching=true, the maximum number of records appended to a partition between flushes. 1 is " +
				"equivalent to write.caching=false.",
			topic: func(t *Topic) any { return &t.FlushMessages }, from: func(s *Settings) any { return &s.LogFlushMessages },
		},
		{
			Name: "flush.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.flush.interval.ms", "log.flush.scheduler.interval.ms"},
			Doc:   "With write.caching=true, the maximum time before records are flushed to disk.",
			topic: func(t *Topic) any { return &t.FlushMillis }, from: func(s *Settings) any { return &s.LogFlushMillis },
		},
		{
			Name: "file.delete.delay.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.segment.delete.delay.ms"},
			Doc:   "How long the files of a deleted segment stay on disk, so that reads in progress can finish.",
			topic: func(t *Topic) any { return &t.FileDeleteDelayMillis }, from: func(s *Settings) any { return &s.LogSegmentDeleteDelay },
		},
	}
}

// topicRetentionProperties declares how long a topic's records are kept, and its compaction.
func topicRetentionProperties() []Property {
	return []Property{
		{
			Name: "cleanup.policy", Type: List, Limit: cleanupPolicy(), Synonyms: []string{"log.cleanup.policy"},
			Doc: "The cleanup policy for old records: delete removes segments that exceed the retention limits, compact keeps " +
				"only the latest record of each key, and compact,delete does both.",
			topic: func(t *Topic) any { return &t.CleanupPolicy }, from: func(s *Settings) any { return &s.LogCleanupPolicy },
		},
		{
			Name: "retention.ms", Type: Long, Limit: atLeast(-1), Synonyms: []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
			Doc:   "The retention time in milliseconds; -1 means no limit.",
			topic: func(t *Topic) any { return &t.RetentionMillis }, from: func(s *Settings) any { return &s.LogRetentionMillis },
		},
		{
			Name: "retention.bytes", Type: Long, Limit: atLeast(-1), Synonyms: []string{"log.retention.bytes"},
			Doc:   "The retention size of a partition in bytes; -1 means no limit.",
			topic: func(t *Topic) any { return &t.RetentionBytes }, from: func(s *Settings) any { return &s.LogRetentionBytes },
		},
		{
			Name: "retention.future.timestamps", Type: String, Own: true, Limit: oneOf("auto", "trust", "ignore"),
			Synonyms: []string{"log.retention.future.timestamps"},
			Doc: "How retention.ms and min.compaction.lag.ms treat a timestamp more than an hour in the future. trust keeps its " +
				"segment and all later ones until it has expired, as Kafka does. ignore counts from the segment's last write. " +
				"auto is trust in a cluster that was imported from Kafka, and otherwise ignore.",
			topic: func(t *Topic) any { return &t.FutureTimestamps }, from: func(s *Settings) any { return &s.LogFutureTimestamps },
		},
		{
			Name: "delete.retention.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.cleaner.delete.retention.ms"},
			Doc:   "How long compaction retains tombstones.",
			topic: func(t *Topic) any { return &t.DeleteRetentionMillis }, from: func(s *Settings) any { return &s.CleanerDeleteRetention },
		},
		{
			Name: "min.compaction.lag.ms", Type: Long, Limit: atLeast(0), Synonyms: []string{"log.cleaner.min.compaction.lag.ms"},
			Doc:   "The minimum time that a record stays uncompacted.",
			topic: func(t *Topic) any { return &t.MinCompactionLagMillis }, from: func(s *Settings) any { return &s.CleanerMinCompactionLag },
		},
		{
			Name: "max.compaction.lag.ms", Type: Long, Limit: atLeast(1), Synonyms: []string{"log.cleaner.max.compaction.lag.ms"},
			Doc:   "The maximum time before a record becomes due for compaction.",
			topic: func(t *Topic) any { return &t.MaxCompactionLagMillis }, from: func(s *Settings) any { return &s.CleanerMaxCompactionLag },
		},
		{
			Name: "min.cleanable.dirty.ratio", Type: Double, Limit: fraction(), Synonyms: []string{"log.cleaner.min.cleanable.ratio"},
			Doc:   "The minimum fraction of a log that must be uncompacted before the log is eligible for compaction.",
			topic: func(t *Topic) any { return &t.MinCleanableDirtyRatio }, from: func(s *Settings) any { return &s.CleanerMinCleanableRatio },
		},
	}
}

// topicReplicaProperties declares the properties of a topic's replicas and tiered storage.
func topicReplicaProperties() []Property {
	return []Property{
		{
			Name: "follower.replication.throttled.replicas", Type: List, Limit: checked("* or partition:broker,...", checkThrottled),
			Doc:   "The followers that are throttled to follower.replication.throttled.rate while out of sync, as partition:broker, or * for all.",
			topic: func(t *Topic) any { return &t.FollowerThrottledReplicas },
		},
		{
			Name: "leader.replication.throttled.replicas", Type: List, Limit: checked("* or partition:broker,...", checkThrottled),
			Doc: "The leaders that are throttled to leader.replication.throttled.rate when they send to out-of-sync replicas, " +
				"as partition:broker, or * for all.",
			topic: func(t *Topic) any { return &t.LeaderThrottledReplicas },
		},
		{
			Name: "local.retention.bytes", Type: Long, Limit: atLeast(-2), Synonyms: []string{"log.local.retention.bytes"},
			Doc:   "The local retention size of a tiered partition in bytes; -2 means retention.bytes.",
			topic: func(t *Topic) any { return &t.LocalRetentionBytes }, from: func(s *Settings) any { return &s.LocalRetentionBytes },
		},
		{
			Name: "local.retention.ms", Type: Long, Limit: atLeast(-2), Synonyms: []string{"log.local.retention.ms"},
			Doc:   "The local retention time of a tiered topic; -2 means retention.ms.",
			topic: func(t *Topic) any { return &t.LocalRetentionMillis }, from: func(s *Settings) any { return &s.LocalRetentionMillis },
		},
		{
			Name: "min.insync.replicas", Type: Int, Limit: atLeast(1), Synonyms: []string{"min.insync.replicas"},
			Doc: "The minimum ISR size for a write with acks=all, capped at the replication factor. If unset: 2 if the topic " +
				"has 3 or more replicas, otherwise 1.",
			topic: func(t *Topic) any { return &t.MinInsyncReplicas }, from: func(s *Settings) any { return &s.MinInsyncReplicas },
		},
		{
			Name: "remote.copy.lag.bytes", Type: Long, Limit: atLeast(-1), Synonyms: []string{"log.remote.copy.lag.bytes"},
			Doc: "The bytes that must follow a closed segment before it is uploaded, unless the lag in time is reached first; -1" +
				" means the local retention size.",
			topic: func(t *Topic) any { return &t.RemoteCopyLagBytes }, from: func(s *Settings) any { return &s.RemoteCopyLagBytes },
		},
		{
			Name: "remote.copy.lag.ms", Type: Long, Limit: atLeast(-1), Synonyms: []string{"log.remote.copy.lag.ms"},
			Doc: "The age at which a closed segment of a tiered topic is uploaded, unless the lag in bytes is reached first; -1 " +
				"means the local retention time.",
			topic: func(t *Topic) any { return &t.RemoteCopyLagMillis }, from: func(s *Settings) any { return &s.RemoteCopyLagMillis },
		},
		{
			Name: "backup.exclude", Type: Boolean, Default: "false", Own: true,
			Doc:   "Whether restore points omit the topic's records. The topic is then restored empty, at its end offsets.",
			topic: func(t *Topic) any { return &t.BackupExclude },
		},
		{
			Name: "zone.relay.enable", Type: Boolean, Default: "false", Own: true,
			Doc: "Whether new records reach followers in other racks through the object store, which avoids the charges for " +
				"traffic between zones. Each write then takes about 300 ms longer.",
			topic: func(t *Topic) any { return &t.ZoneRelay },
		},
		{
			Name: "remote.log.copy.disable", Type: Boolean, Default: "false",
			Doc:   "Whether a tiered topic stops copying segments to remote storage.",
			topic: func(t *Topic) any { return &t.RemoteLogCopyDisable },
		},
		{
			Name: "remote.log.delete.on.disable", Type: Boolean, Default: "false",
			Doc:   "Whether remote.storage.enable may be turned off, which deletes the topic's remote records.",
			topic: func(t *Topic) any { return &t.RemoteLogDeleteOnDisable },
		},
		{
			Name: "remote.storage.enable", Type: Boolean, Default: "false",
			Doc:   "Whether the topic keeps its history in the object store. Compacted topics cannot be tiered.",
			topic: func(t *Topic) any { return &t.RemoteStorageEnable },
		},
		{
			Name: "unclean.leader.election.enable", Type: Boolean, Synonyms: []string{"unclean.leader.election.enable"},
			Doc:   "Whether a replica outside the ISR may become leader when no other is available, which can lose acknowledged records.",
			topic: func(t *Topic) any { return &t.UncleanLeaderElection }, from: func(s *Settings) any { return &s.UncleanLeaderElection },
		},
	}
}

func cleanupPolicy() Limit {
	return Limit{Text: "delete, compact, both, or empty to keep everything", choices: []string{"delete", "compact"}, check: func(v any) error {
		list, _ := v.([]string)
		for _, p := range list {
			if p != "delete" && p != "compact" {
				return fmt.Errorf("must be delete, compact, both, or empty to keep everything, not %q", p)
			}
		}
		return nil
	}}
}

// checkedLevel allows one special value below a range, as gzip's -1 is.
func checkedLevel(special, low, high int64) Limit {
	return Limit{Text: fmt.Sprintf("%d or [%d,...,%d]", special, low, high), check: func(v any) error {
		if n, ok := v.(int64); ok && n != special && (n < low || n > high) {
			return fmt.Errorf("must be %d or between %d and %d", special, low, high)
		}
		return nil
	}}
}

func checkThrottled(s string) error {
	if s == "*" {
		return nil
	}
	partition, broker, ok := strings.Cut(s, ":")
	for _, n := range []string{partition, broker} {
		if _, err := parseInt(n, 32); err != nil || strings.HasPrefix(n, "-") {
			ok = false
		}
	}
	if !ok {
		return fmt.Errorf("must be * or a list of partition:broker, not %q", s)
	}
	return nil
}
