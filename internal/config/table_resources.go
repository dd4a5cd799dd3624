package config

import "strings"

const (
	noRefresh  = "Patterns are matched again whenever topics or ACLs change" + shownOnly
	noShare    = "Share groups have no equivalent setting" + shownOnly
	stickyOnly = "Streams groups always use the sticky assignor, which ignores client tags" + shownOnly
)

// groupProperties declares the settings of a group, in name order.
func groupProperties() []Property {
	of := func(kind, rest, limitless string, limit Limit, doc string) Property {
		return Property{
			Name: kind + "." + rest, Type: Int, Default: limitless, Limit: limit, Change: PerGroup, Doc: doc,
			Synonyms: []string{"group." + kind + "." + rest},
		}
	}
	const (
		assignment = "The minimum interval between computations of the group's assignment."
		heartbeat  = "The interval between a member's heartbeats."
		session    = "How long a member may miss heartbeats before it is removed from the group."
	)
	return []Property{
		of("consumer", "assignment.interval.ms", "1000", atLeast(0), assignment),
		of("consumer", "heartbeat.interval.ms", "5000", atLeast(1), heartbeat),
		of("consumer", "session.timeout.ms", "45000", atLeast(1), session),
		{
			Name: "errors.deadletterqueue.copy.record.enable", Type: Boolean, Default: "false", Change: PerGroup,
			Doc: "Whether a share group copies a record's key and value to its dead-letter topic, in addition to the headers that identify it.",
		},
		{
			Name: "errors.deadletterqueue.topic.name", Type: String, Unset: true, Change: PerGroup,
			Limit: checked("a topic name that does not start with __", checkDeadLetters),
			Doc:   "The dead-letter queue topic of a share group; empty means none.",
		},
		of("share", "assignment.interval.ms", "1000", atLeast(0), assignment),
		{
			Name: "share.auto.offset.reset", Type: String, Default: "latest", Change: PerGroup,
			Limit: checked("latest, earliest or by_duration:PnDTnHnMn.nS", checkOffsetReset),
			Doc:   "The offset at which a share group starts in a partition that it has not read before.",
		},
		of("share", "delivery.count.limit", "5", atLeast(2), "The maximum number of delivery attempts for a record."),
		{
			Name: ShareDelay, Type: Long, Default: "0", Limit: between(0, maxShareWaitMillis), Change: PerGroup, Own: true,
			Doc: "How long after its timestamp a record becomes available to a share group. A timestamp in the future counts as the record's arrival.",
		},
		of("share", "heartbeat.interval.ms", "5000", atLeast(1), heartbeat),
		{
			Name: "share.isolation.level", Type: String, Default: "read_uncommitted", Change: PerGroup,
			Limit: oneOf("read_committed", "read_uncommitted"),
			Doc:   "Whether a share group receives records of open and aborted transactions.",
		},
		of("share", "partition.max.record.locks", "2000", atLeast(100), "The maximum number of delivered but unacknowledged records per partition."),
		{
			Name: shareMaxWaiting, Type: Int, Default: "10000", Limit: between(100, 100_000), Change: PerGroup, Own: true,
			Doc: "The maximum number of records in backoff per partition. At the limit, the partition delivers only retries.",
		},
		of("share", "record.lock.duration.ms", "30000", atLeast(1000), "How long a delivered record stays locked to its member."),
		{
			Name: "share.renew.acknowledge.enable", Type: Boolean, Default: "true", Change: PerGroup,
			Doc: "Whether a member may renew its lock on a record.",
		},
		{
			Name: shareMaxBackoff, Type: Long, Default: "3600000", Limit: between(0, maxShareWaitMillis), Change: PerGroup, Own: true,
			Doc: "The wait at which share.retry.backoff.ms stops doubling. It does not shorten the first wait.",
		},
		{
			Name: ShareBackoff, Type: Long, Default: "0", Limit: between(0, maxShareWaitMillis), Change: PerGroup, Own: true,
			Doc: "How long a record waits after its first failed delivery. The wait doubles with each delivery, and jitter adds up to a tenth.",
		},
		of("share", "session.timeout.ms", "45000", atLeast(1), session),
		of("streams", "assignment.interval.ms", "1000", atLeast(0), assignment),
		{
			Name: "streams.assignor.name", Type: String, Default: "sticky", Limit: oneOf("sticky"), Change: PerGroup, NoEffect: stickyOnly,
			Doc: "The assignor of the group.", Synonyms: []string{"group.streams.assignors"},
		},
		of("streams", "heartbeat.interval.ms", "5000", atLeast(1), heartbeat),
		of("streams", "initial.rebalance.delay.ms", "3000", atLeast(0), "How long a new group waits for more members before its first assignment."),
		of("streams", "num.standby.replicas", "0", atLeast(0), "The number of standby replicas of each stateful task."),
		{
			Name: "streams.rack.aware.assignment.tags", Type: List, Unset: true, Change: PerGroup, NoEffect: stickyOnly,
			Doc: "The client tags across which standby replicas are spread.", Synonyms: []string{"group.streams.rack.aware.assignment.tags"},
		},
		of("streams", "session.timeout.ms", "45000", atLeast(1), session),
	}
}

// groupBoundProperties declares the bounds for the settings of groups.
func groupBoundProperties() []Property {
	bound := func(of, value string, limit Limit, upper bool) Property {
		side, word := "min", "minimum"
		if upper {
			side, word = "max", "maximum"
		}
		kind, rest, _ := strings.Cut(of, ".")
		return Property{
			Name: "group." + kind + "." + side + "." + strings.TrimPrefix(rest, "num."), Type: Int, Default: value, Limit: limit, bounds: of, upper: upper,
			Doc: "The " + word + " " + of + " that can be set for a group. It also limits group." + of + ".",
		}
	}
	least := func(of, value string, limit Limit) Property { return bound(of, value, limit, false) }
	most := func(of, value string, limit Limit) Property { return bound(of, value, limit, true) }
	var rows []Property
	for _, kind := range []string{"consumer", "share", "streams"} {
		rows = append(rows,
			least(kind+".assignment.interval.ms", "0", atLeast(0)), most(kind+".assignment.interval.ms", "15000", atLeast(0)),
			least(kind+".heartbeat.interval.ms", "5000", atLeast(1)), most(kind+".heartbeat.interval.ms", "15000", atLeast(1)),
			least(kind+".session.timeout.ms", "45000", atLeast(1)), most(kind+".session.timeout.ms", "60000", atLeast(1)),
		)
	}
	return append(rows,
		least("share.delivery.count.limit", "2", between(2, 5)), most("share.delivery.count.limit", "10", between(5, 25)),
		least("share.partition.max.record.locks", "100", between(100, 2000)), most("share.partition.max.record.locks", "4000", between(2000, 10_000)),
		least("share.record.lock.duration.ms", "15000", between(1000, 30_000)), most("share.record.lock.duration.ms", "60000", between(30_000, 3_600_000)),
		most("streams.num.standby.replicas", "2", atLeast(0)),
	)
}

// metricsProperties declares the settings of a subscription of client metrics, in name order.
func metricsProperties() []Property {
	return []Property{
		{
			Name: "interval.ms", Type: Int, Default: "300000", Limit: between(100, 3_600_000), Change: PerSubscription,
			Doc: "The interval at which clients push the metrics of the subscription.",
		},
		{
			Name: "match", Type: List, Unset: true, Limit: checked("name=regular expression,...", checkMatch), Change: PerSubscription,
			Doc: "The clients that the subscription applies to; all expressions must match. Empty matches every client.",
		},
		{
			Name: "metrics", Type: List, Unset: true, Change: PerSubscription,
			Doc: "The name prefixes of the requested metrics; * means all.",
		},
	}
}
