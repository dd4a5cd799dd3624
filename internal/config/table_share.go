package config

// shareGroupProperties declares the share groups of KIP-932. Properties that a group can override are read by name.
func shareGroupProperties() []Property {
	return []Property{
		{
			Name: "group.share.record.lock.duration.ms", Type: Int, Default: "30000", Limit: between(1000, 3_600_000),
			Doc: "How long a delivered record stays locked to its member before it is delivered again.",
		},
		{
			Name: "group.share.delivery.count.limit", Type: Int, Default: "5", Limit: between(2, 10),
			Doc: "The maximum number of delivery attempts for a record.",
		},
		{
			Name: "group.share.partition.max.record.locks", Type: Int, Default: "2000", Limit: between(100, 10_000),
			Doc: "The maximum number of records in flight for each share group and partition.",
		},
		{
			Name: "group.share.assignment.interval.ms", Type: Int, Default: "1000", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The minimum interval between two assignments of a share group.",
		},
		{
			Name: "group.share.heartbeat.interval.ms", Type: Int, Default: "5000", Limit: atLeast(1),
			Doc: "The heartbeat interval of share consumers.",
		},
		{
			Name: "group.share.session.timeout.ms", Type: Int, Default: "45000", Limit: atLeast(1),
			Doc: "How long a share consumer may miss heartbeats before it is removed from its group.",
		},
		{
			Name: "group.share.initialize.retry.interval.ms", Type: Int, Default: "30000", Limit: atLeast(1),
			Doc: "The maximum delay between attempts to initialize or delete the state of a share group's partitions.",
		},
		{
			Name: "group.share.max.size", Type: Int, Default: "200", Limit: between(1, 1000),
			Doc: "The maximum number of members in a share group.",
		},
		{
			Name: "group.share.max.share.sessions", Type: Int, Default: "2000", Limit: atLeast(1),
			Doc:   "The maximum number of share sessions per broker. A share consumer has one on each broker that it fetches from.",
			field: func(s *Settings) any { return &s.ShareMaxSessions },
		},
		{
			Name: "errors.deadletterqueue.topic.name.prefix", Type: String, Default: "dlq.", Change: ClusterWide, emptyDisables: true,
			Doc:   "The required name prefix of dead-letter topics. An empty prefix allows any topic that has opted in.",
			field: func(s *Settings) any { return &s.DeadLetterPrefix },
		},
		{
			Name: "errors.deadletterqueue.auto.create.topics.enable", Type: Boolean, Default: "false", Change: ClusterWide,
			Doc:   "Whether a missing dead-letter topic is created when a share group first needs it.",
			field: func(s *Settings) any { return &s.DeadLetterAutoCreate },
		},
	}
}

// shareCoordinatorProperties declares the coordinator that stores the delivery state of share groups.
func shareCoordinatorProperties() []Property {
	return []Property{
		{
			Name: "share.coordinator.state.topic.replication.factor", Type: Short, Unset: true, Kafka: "3", Limit: atLeast(1),
			Doc: "The replication factor of __share_group_state when it is created. If unset: 3, or the number of nodes if " +
				"there are fewer, growing as nodes are added.",
			field: func(s *Settings) any { return &s.ShareTopicReplicationFactor },
		},
		{
			Name: "share.coordinator.state.topic.min.isr", Type: Short, Unset: true, Kafka: "2", Limit: atLeast(1),
			Doc:   "The min.insync.replicas of __share_group_state when it is created. If unset, the broker's min.insync.replicas applies.",
			field: func(s *Settings) any { return &s.ShareTopicMinISR },
		},
		{
			Name: "share.coordinator.state.topic.num.partitions", Type: Int, Default: "50", Limit: atLeast(1),
			Doc:   "The number of partitions of __share_group_state when it is created. It must not change afterward.",
			field: func(s *Settings) any { return &s.ShareTopicPartitions },
		},
		{
			Name: "share.coordinator.state.topic.segment.bytes", Type: Int, Default: "104857600", Limit: atLeast(1),
			Doc:   "The segment.bytes of __share_group_state. Values below 1 MiB are raised to 1 MiB.",
			field: func(s *Settings) any { return &s.ShareTopicSegmentBytes },
		},
		{
			Name: "share.coordinator.write.timeout.ms", Type: Int, Default: "5000", Limit: atLeast(1),
			Doc:   "How long a request, such as an acknowledgement, waits for its write to __share_group_state.",
			field: func(s *Settings) any { return &s.ShareWriteTimeout },
		},
	}
}
