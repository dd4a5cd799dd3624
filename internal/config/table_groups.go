package config

// consumerGroupProperties declares the consumer groups of KIP-848. The coordinator reads these properties by name,
// because a group can override some of them.
func consumerGroupProperties() []Property {
	return []Property{
		{
			Name: "group.coordinator.rebalance.protocols", Type: List, Default: "classic,consumer,streams",
			Doc: "The enabled group protocols. The classic protocol is always enabled.",
		},
		{
			Name: "group.consumer.assignors", Type: List, Default: "uniform,range",
			Doc: "The assignors that members with group.protocol=consumer can choose: uniform and range, or Kafka's class " +
				"names for them. The first is the default. Custom classes are skipped; if nothing remains, both are enabled.",
		},
		{
			Name: "group.consumer.assignment.interval.ms", Type: Int, Default: "1000", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The minimum interval between two assignments of a consumer group.",
		},
		{
			Name: "group.consumer.heartbeat.interval.ms", Type: Int, Default: "5000", Limit: atLeast(1),
			Doc: "The heartbeat interval of members with group.protocol=consumer.",
		},
		{
			Name: "group.consumer.session.timeout.ms", Type: Int, Default: "45000", Limit: atLeast(1),
			Doc: "How long a member with group.protocol=consumer may miss heartbeats before it is removed from its group.",
		},
		{
			Name: "group.consumer.max.size", Type: Int, Default: "2147483647", Limit: atLeast(1),
			Doc: "The maximum number of members in a group of the consumer protocol. Values above 10,000 act as 10,000.",
		},
		{
			Name: "group.consumer.migration.policy", Type: String, Default: "bidirectional",
			Doc: "How a group with members may change its protocol: upgrade (from classic to consumer), downgrade, " +
				"bidirectional or disabled. Any other value acts as disabled. An empty group can always change.",
		},
	}
}

// streamsGroupProperties declares the streams groups of KIP-1071.
func streamsGroupProperties() []Property {
	return []Property{
		{
			Name: "group.streams.assignment.interval.ms", Type: Int, Default: "1000", Limit: atLeast(0), Change: ClusterWide,
			Doc: "The minimum interval between two assignments of a streams group.",
		},
		{
			Name: "group.streams.heartbeat.interval.ms", Type: Int, Default: "5000", Limit: atLeast(1),
			Doc: "The heartbeat interval of members with group.protocol=streams.",
		},
		{
			Name: "group.streams.session.timeout.ms", Type: Int, Default: "45000", Limit: atLeast(1),
			Doc: "How long a member with group.protocol=streams may miss heartbeats before it is removed from its group.",
		},
		{
			Name: "group.streams.initial.rebalance.delay.ms", Type: Int, Default: "3000", Limit: atLeast(0),
			Doc: "How long the first assignment of an empty streams group waits for more members to join.",
		},
		{
			Name: "group.streams.max.size", Type: Int, Default: "2147483647", Limit: atLeast(1),
			Doc: "The maximum number of members in a streams group. Values above 10,000 act as 10,000.",
		},
		{
			Name: "group.streams.num.standby.replicas", Type: Int, Default: "0", Limit: atLeast(0),
			Doc: "The number of standby replicas of each stateful task in a streams group.",
		},
	}
}
