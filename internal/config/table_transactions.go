package config

// transactionProperties are those of the transaction coordinator. Their limits are Kafka's, which earlier releases
// accepted without effect.
func transactionProperties() []Property {
	return []Property{
		{
			Name: "transaction.max.timeout.ms", Type: Int, Default: "900000", Limit: atLeast(1),
			Doc:   "The maximum transaction.timeout.ms of a producer.",
			field: func(s *Settings) any { return &s.TransactionMaxTimeout },
		},
		{
			Name: "transactional.id.expiration.ms", Type: Int, Default: "604800000", Limit: atLeast(1),
			Doc: "How long a transactional id may be idle before it expires. At the coordinator's memory limit, ids " +
				"expire after one idle hour.",
			field: func(s *Settings) any { return &s.TransactionalIDExpiration },
		},
		{
			Name: "transaction.remove.expired.transaction.cleanup.interval.ms", Type: Int, Default: "3600000", Limit: atLeast(1),
			Doc:   "The interval between checks for expired transactional ids.",
			field: func(s *Settings) any { return &s.TransactionalIDExpirationCheck },
		},
		{
			Name: "transaction.partition.verification.enable", Type: Boolean, Default: "true", Change: ClusterWide,
			Doc: "Whether a leader verifies that a partition was added to a transaction before it appends the first batch. " +
				"Without that, a late batch can leave a hanging transaction. Transaction version 2 always verifies.",
			field: func(s *Settings) any { return &s.TransactionVerification },
		},
		{
			Name: "transaction.state.log.replication.factor", Type: Short, Unset: true, Kafka: "3", Limit: atLeast(1),
			Doc: "The replication factor of __transaction_state when it is created. If unset: 3, or the number of nodes if " +
				"there are fewer, growing as nodes are added.",
			field: func(s *Settings) any { return &s.TransactionTopicReplicationFactor },
		},
		{
			Name: "transaction.state.log.min.isr", Type: Int, Unset: true, Kafka: "2", Limit: atLeast(1),
			Doc:   "The min.insync.replicas of __transaction_state when it is created. If unset, the broker's min.insync.replicas applies.",
			field: func(s *Settings) any { return &s.TransactionTopicMinISR },
		},
		{
			Name: "transaction.state.log.num.partitions", Type: Int, Default: "50", Limit: atLeast(1),
			Doc: "The number of partitions of __transaction_state when it is created. It must not change afterward, because a " +
				"transactional id determines its partition.",
			field: func(s *Settings) any { return &s.TransactionTopicPartitions },
		},
		{
			Name: "transaction.state.log.segment.bytes", Type: Int, Default: "104857600", Limit: atLeast(1),
			Doc:   "The segment.bytes of __transaction_state. Values below 1 MiB are raised to 1 MiB.",
			field: func(s *Settings) any { return &s.TransactionTopicSegmentBytes },
		},
	}
}
