package config

import (
	"slices"
	"strings"
)

// gainedEffect has the properties that the version without replication and logins accepted and ignored, and that count now. A configuration that was written
// for it, or copied from Kafka's, may have them with values that nobody has thought about.
var gainedEffect = map[Kind][]string{
	KindBroker: {
		"authorizer.class.name",
		"auto.leader.rebalance.enable",
		"connection.failed.authentication.delay.ms",
		"connections.max.reauth.ms",
		"cordoned.log.dirs",
		"errors.deadletterqueue.auto.create.topics.enable",
		"errors.deadletterqueue.topic.name.prefix",
		"follower.replication.throttled.rate",
		"group.consumer.assignment.interval.ms",
		"group.consumer.assignors",
		"group.consumer.heartbeat.interval.ms",
		"group.consumer.max.size",
		"group.consumer.migration.policy",
		"group.consumer.session.timeout.ms",
		"group.coordinator.rebalance.protocols",
		"group.share.assignment.interval.ms",
		"group.share.delivery.count.limit",
		"group.share.heartbeat.interval.ms",
		"group.share.initialize.retry.interval.ms",
		"group.share.max.share.sessions",
		"group.share.max.size",
		"group.share.partition.max.record.locks",
		"group.share.record.lock.duration.ms",
		"group.share.session.timeout.ms",
		"group.streams.assignment.interval.ms",
		"group.streams.heartbeat.interval.ms",
		"group.streams.initial.rebalance.delay.ms",
		"group.streams.max.size",
		"group.streams.num.standby.replicas",
		"group.streams.session.timeout.ms",
		"inter.broker.listener.name",
		"leader.imbalance.check.interval.seconds",
		"leader.imbalance.per.broker.percentage",
		"leader.replication.throttled.rate",
		"listener.security.protocol.map",
		"replica.alter.log.dirs.io.max.bytes.per.second",
		"replica.fetch.backoff.ms",
		"replica.fetch.max.bytes",
		"replica.fetch.response.max.bytes",
		"replica.high.watermark.checkpoint.interval.ms",
		"replica.lag.time.max.ms",
		"replica.selector.class",
		"sasl.enabled.mechanisms",
		"sasl.jaas.config",
		"sasl.kerberos.principal.to.local.rules",
		"sasl.kerberos.service.name",
		"sasl.oauthbearer.allow.unverified.audience",
		"sasl.oauthbearer.allow.unverified.issuer",
		"sasl.oauthbearer.clock.skew.seconds",
		"sasl.oauthbearer.expected.audience",
		"sasl.oauthbearer.expected.issuer",
		"sasl.oauthbearer.jwks.endpoint.refresh.ms",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
		"sasl.oauthbearer.jwks.endpoint.url",
		"sasl.oauthbearer.sub.claim.name",
		"sasl.server.max.receive.size",
		"security.inter.broker.protocol",
		"share.coordinator.state.topic.min.isr",
		"share.coordinator.state.topic.num.partitions",
		"share.coordinator.state.topic.replication.factor",
		"share.coordinator.state.topic.segment.bytes",
		"share.coordinator.write.timeout.ms",
		"ssl.allow.dn.changes",
		"ssl.allow.san.changes",
		"ssl.cipher.suites",
		"ssl.client.auth",
		"ssl.enabled.protocols",
		"ssl.endpoint.identification.algorithm",
		"ssl.key.password",
		"ssl.keystore.certificate.chain",
		"ssl.keystore.key",
		"ssl.keystore.location",
		"ssl.keystore.password",
		"ssl.principal.mapping.rules",
		"ssl.truststore.certificates",
		"ssl.truststore.location",
		"ssl.truststore.password",
		"telemetry.max.bytes",
		"transaction.max.timeout.ms",
		"transaction.partition.verification.enable",
		"transaction.remove.expired.transaction.cleanup.interval.ms",
		"transaction.state.log.min.isr",
		"transaction.state.log.num.partitions",
		"transaction.state.log.replication.factor",
		"transaction.state.log.segment.bytes",
		"transactional.id.expiration.ms",
		"unclean.leader.election.enable",
	},
	KindTopic: {
		"errors.deadletterqueue.group.enable",
		"follower.replication.throttled.replicas",
		"leader.replication.throttled.replicas",
		"unclean.leader.election.enable",
	},
}

// GainedEffect lists the properties of a kind that an earlier version ignored and this one does not, in name order.
func (k Kind) GainedEffect() []string { return slices.Clone(gainedEffect[k]) }

// GainedEffect lists those of Kind.GainedEffect that a person has set, and that have an effect beside the other values of c.
func (c *Config) GainedEffect() []string {
	return slices.DeleteFunc(KindBroker.GainedEffect(), func(name string) bool {
		v, _ := c.Lookup(name)
		return v.Origin.Kind == FromDefault || v.followed || c.unused(v.Property)
	})
}

// stillIgnored reports whether a property is one of TLS or logins that an earlier version ignored, in a configuration in which no port has these. Its value
// is then taken as that version took it: without the limits that came with its effect, and whether or not what it refers to is there.
func (l *loader) stillIgnored(p *Property) bool {
	if !slices.Contains(gainedEffect[KindBroker], p.Name) || !isOfLogins(p.Name) && !strings.HasPrefix(p.Name, "ssl.") {
		return false
	}
	_, listeners := l.found["listeners"]
	ownTLS := slices.ContainsFunc(splitList(l.found["listener.security.protocol.map"].Text), func(item string) bool {
		name, _, _ := ParseMapping(item)
		return slices.Contains(ownPorts, name)
	})
	return !listeners && !ownTLS && l.found["registry.listeners"].Text == "" && l.found[authorizerClass].Text == "" // with an authorizer the admin port may have logins
}
