package config

import (
	"cmp"
	"errors"
	"slices"
)

// shownOnly ends the sentence on why a property has no effect, unless some of its values are refused.
const shownOnly = "; the value is stored but has no effect."

// Reasons why properties have no effect. Other tables have more.
const (
	noTransactions   = "The transaction coordinator has no equivalent setting" + shownOnly
	noPlugins        = "Java classes are not loaded" + shownOnly
	noProviders      = "The file, directory and env providers are always available, and Java classes are not loaded" + shownOnly
	noThreads        = "The broker uses goroutines instead of thread pools" + shownOnly
	noSecurity       = "Delegation tokens are not supported" + shownOnly
	noController     = "The metadata quorum is configured by the raft.* properties" + shownOnly
	noPurgatory      = "Delayed requests are removed as soon as they complete" + shownOnly
	noCoordinator    = "The group coordinator has no equivalent setting" + shownOnly
	noStorage        = "The storage layer has no equivalent setting" + shownOnly
	noMetrics        = "Metrics are scraped, and the scraper keeps their history" + shownOnly
	noSocket         = "Listeners have no equivalent setting" + shownOnly
	noJavaTLS        = "TLS is provided by Go, and store formats are detected from their content" + shownOnly
	noClasses        = "Java classes are not loaded: Kafka's built-in classes with equivalent behavior are accepted, and others are rejected."
	noStoragePlugins = "Java classes are not loaded: the settings of Aiven's plugin and of LocalTieredStorage are translated."
	noSASL           = "Nodes do not use SASL with each other, and need no Kerberos tickets" + shownOnly
)

// ignoredGroups has the properties of Kafka's brokers that have no effect here, by reason. They are accepted, so that a
// configuration for Kafka works here, and shown, because tools read them. A property that gets an effect moves to another table.
var ignoredGroups = []struct {
	why        string // unless a property has a reason of its own
	properties []Property
}{
	{noTransactions, []Property{
		{Name: "add.partitions.to.txn.retry.backoff.max.ms", Type: Int, Default: "100", Limit: atLeast(0), Doc: "The maximum backoff before a transaction verification is retried."},
		{Name: "add.partitions.to.txn.retry.backoff.ms", Type: Int, Default: "20", Limit: atLeast(1), Doc: "The initial backoff before a transaction verification is retried."},
		{Name: "transaction.abort.timed.out.transaction.cleanup.interval.ms", Type: Int, Default: "10000", Limit: atLeast(1), Doc: "The interval between checks for timed-out transactions."},
		{Name: "transaction.state.log.load.buffer.size", Type: Int, Default: "5242880", Limit: atLeast(1), Doc: "The read buffer size for loading the transaction log, in bytes."},
		{Name: "transaction.two.phase.commit.enable", Type: Boolean, Default: "false", Doc: "Whether transactions may take part in a two-phase commit."},
	}},
	{noPlugins, []Property{
		{Name: "alter.config.policy.class.name", Type: Class, Unset: true, Doc: "The policy class that validates configuration changes."},
		{Name: "client.quota.callback.class", Type: Class, Unset: true, Doc: "The class that computes quotas."},
		{Name: "config.providers", NoEffect: noProviders, Type: List, Unset: true, Empty: true, Change: ClusterWide, Doc: "The names of the configuration providers."},
		{Name: "create.topic.policy.class.name", Type: Class, Unset: true, Doc: "The policy class that validates topic creation."},
		{Name: "kafka.metrics.polling.interval.secs", Type: Int, Default: "10", Limit: atLeast(1), Doc: "The polling interval of legacy metrics reporters."},
		{Name: "kafka.metrics.reporters", Type: List, Unset: true, Empty: true, Doc: "The classes of legacy metrics reporters."},
		{Name: "metric.reporters", Type: List, Default: "org.apache.kafka.common.metrics.JmxReporter", Change: ClusterWide, Doc: "The classes of metrics reporters."},
		{
			Name: "principal.builder.class", NoEffect: noClasses, Type: Class, Default: "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", Change: PerBroker,
			Limit: classes("authenticator.DefaultKafkaPrincipalBuilder"), Doc: "The class that builds the principal of a connection.",
		},
		{Name: "security.providers", Type: String, Unset: true, Doc: "The classes of Java security providers."},
	}},
	{noPauses, []Property{
		{Name: "alter.log.dirs.replication.quota.window.num", NoEffect: oneMoveAtATime, Type: Int, Default: "11", Limit: atLeast(1), Doc: "The number of windows of the quota for moves between data directories."},
		{Name: "alter.log.dirs.replication.quota.window.size.seconds", NoEffect: oneMoveAtATime, Type: Int, Default: "1", Limit: atLeast(1), Doc: "The length of each window of the quota for moves between data directories."},
		{Name: "num.replica.alter.log.dirs.threads", NoEffect: oneMoveAtATime, Type: Int, Unset: true, Doc: "The number of threads that move replicas between data directories."},
		{Name: "num.replica.fetchers", NoEffect: noFetchWait, Type: Int, Default: "1", Limit: atLeast(1), Change: ClusterWide, Doc: "The number of fetcher threads per source broker."},
		{Name: "replica.fetch.min.bytes", NoEffect: noFetchWait, Type: Int, Default: "1", Doc: "The minimum number of bytes that a follower's fetch waits for."},
		{Name: "replica.fetch.wait.max.ms", NoEffect: noFetchWait, Type: Int, Default: "500", Doc: "The maximum time that a follower's fetch waits for data."},
		{Name: "replica.socket.receive.buffer.bytes", NoEffect: noReplicaSize, Type: Int, Default: "65536", Doc: "The socket receive buffer size for replication."},
		{Name: "replica.socket.timeout.ms", NoEffect: noReplicaSize, Type: Int, Default: "30000", Doc: "The socket timeout for replication."},
		{Name: "replication.quota.window.num", NoEffect: noQuotaWindow, Type: Int, Default: "11", Limit: atLeast(1), Doc: "The number of windows of the replication quota."},
		{Name: "replication.quota.window.size.seconds", NoEffect: noQuotaWindow, Type: Int, Default: "1", Limit: atLeast(1), Doc: "The length of each replication quota window."},
		{Name: "unclean.leader.election.interval.ms", Type: Long, Default: "300000", Limit: atLeast(1), Doc: "The interval between attempts at an unclean leader election."},
	}},
	{noThreads, []Property{
		{Name: "background.threads", Type: Int, Default: "10", Limit: atLeast(1), Change: ClusterWide, Doc: "The number of background threads."},
		{Name: "group.coordinator.background.threads", Type: Int, Default: "2", Limit: atLeast(1), Doc: "The number of background threads of the group coordinator."},
		{Name: "group.coordinator.threads", Type: Int, Default: "4", Limit: atLeast(1), Doc: "The number of group coordinator threads."},
		{Name: "num.io.threads", Type: Int, Default: "8", Limit: atLeast(1), Change: ClusterWide, Doc: "The number of request handler threads."},
		{Name: "num.network.threads", Type: Int, Default: "3", Limit: atLeast(1), Change: ClusterWide, Doc: "The number of network threads."},
		{Name: "share.coordinator.threads", Type: Int, Default: "1", Limit: atLeast(1), Doc: "The number of share coordinator threads."},
	}},
	{noSecurity, []Property{
		{Name: "delegation.token.expiry.check.interval.ms", Type: Long, Default: "3600000", Limit: atLeast(1), Doc: "The interval between checks for expired delegation tokens."},
		{Name: "delegation.token.expiry.time.ms", Type: Long, Default: "86400000", Limit: atLeast(1), Doc: "How long a delegation token is valid without renewal."},
		{Name: "delegation.token.max.lifetime.ms", Type: Long, Default: "604800000", Limit: atLeast(1), Doc: "The maximum lifetime of a delegation token, including renewals."},
		{Name: "delegation.token.secret.key", Type: Password, Unset: true, Doc: "The key that signs delegation tokens."},
		{Name: "early.start.listeners", Type: List, Unset: true, Doc: "The listeners that start before the authorizer is ready."},
	}},
	{noController, []Property{
		{Name: "controlled.shutdown.max.retries", Type: Int, Default: "3", Doc: "The maximum number of retries of a controlled shutdown."},
		{Name: "controlled.shutdown.retry.backoff.ms", Type: Long, Default: "5000", Doc: "The backoff between retries of a controlled shutdown."},
		{Name: "metadata.log.segment.min.bytes", Type: Int, Default: "8388608", Doc: "The minimum segment size of the metadata log."},
		{Name: "controlled.shutdown.enable", Type: Boolean, Default: "true", Doc: "Whether a broker transfers its partition leaderships before it shuts down."},
		{Name: "controller.performance.always.log.threshold.ms", Type: Long, Default: "2000", Limit: atLeast(0), Doc: "The duration above which a controller event is logged."},
		{Name: "controller.performance.sample.period.ms", Type: Long, Default: "60000", Limit: atLeast(100), Doc: "The interval at which slow controller events are logged."},
		{Name: "controller.quorum.append.linger.ms", Type: Int, Default: "25", Limit: atLeast(0), Doc: "How long the controller waits for more records before it writes."},
		{Name: "controller.quorum.auto.join.enable", Type: Boolean, Default: "false", Doc: "Whether a controller joins the voters automatically."},
		{Name: "controller.quorum.election.backoff.max.ms", Type: Int, Default: "1000", Limit: atLeast(0), Doc: "The maximum backoff before a new election."},
		{Name: "controller.quorum.election.timeout.ms", Type: Int, Default: "1000", Limit: atLeast(0), Doc: "How long a candidate waits for votes."},
		{Name: "controller.quorum.fetch.max.bytes", Type: Int, Default: "1048576", Limit: atLeast(1), Doc: "The maximum size of a metadata log fetch in bytes."},
		{Name: "controller.quorum.fetch.snapshot.max.bytes", Type: Int, Default: "1048576", Limit: atLeast(1), Doc: "The maximum size of a metadata snapshot fetch in bytes."},
		{Name: "controller.quorum.fetch.timeout.ms", Type: Int, Default: "2000", Limit: atLeast(0), Doc: "How long a voter waits to hear from the leader before it starts an election."},
		{Name: "controller.quorum.request.timeout.ms", Type: Int, Default: "2000", Limit: atLeast(0), Doc: "The timeout of requests between controllers."},
		{Name: "controller.quorum.retry.backoff.ms", Type: Int, Default: "20", Limit: atLeast(0), Doc: "The backoff before a controller retries a request."},
		{Name: "controller.socket.timeout.ms", Type: Int, Default: "30000", Doc: "The socket timeout between controller and broker."},
		{Name: "internal.metadata.delete.delay.millis", Type: Long, Default: "60000", Doc: "The delay before deleted files of the metadata log are removed."},
		{Name: "internal.metadata.log.segment.bytes", Type: Int, Unset: true, Doc: "The segment size of the metadata log."},
		{Name: "internal.metadata.max.batch.size.in.bytes", Type: Int, Default: "8388608", Doc: "The maximum batch size of the metadata log."},
		{Name: "metadata.log.max.snapshot.interval.ms", Type: Long, Default: "3600000", Limit: atLeast(0), Doc: "The maximum interval between metadata snapshots."},
		{Name: "metadata.log.segment.bytes", Type: Int, Default: "1073741824", Limit: atLeast(8388608), Doc: "The segment size of the metadata log."},
		{Name: "metadata.log.segment.ms", Type: Long, Default: "604800000", Doc: "The maximum segment age of the metadata log."},
		{Name: "metadata.max.idle.interval.ms", Type: Int, Default: "500", Limit: atLeast(0), Doc: "The interval at which an idle active controller writes a no-op record."},
		{Name: "metadata.max.retention.bytes", Type: Long, Default: "104857600", Doc: "The retention size of the metadata log."},
		{Name: "metadata.max.retention.ms", Type: Long, Default: "604800000", Doc: "The retention time of the metadata log."},
		{Name: "request.timeout.ms", Type: Int, Default: "30000", Doc: "The timeout of a broker's requests to the controller."},
		{Name: "server.max.startup.time.ms", Type: Long, Default: "9223372036854775807", Limit: atLeast(0), Doc: "The maximum duration of startup."},
		{Name: "socket.connection.setup.timeout.max.ms", Type: Long, Default: "30000", Doc: "The maximum timeout for establishing a connection between nodes."},
		{Name: "socket.connection.setup.timeout.ms", Type: Long, Default: "10000", Doc: "The initial timeout for establishing a connection between nodes."},
		{Name: "unstable.api.versions.enable", Type: Boolean, Default: "false", Doc: "Whether unstable API versions are advertised."},
		{Name: "unstable.feature.versions.enable", Type: Boolean, Default: "false", Doc: "Whether unstable feature levels are allowed."},
	}},
	{noPurgatory, []Property{
		{Name: "delete.records.purgatory.purge.interval.requests", Type: Int, Default: "1", Doc: "The number of requests between purges of delayed DeleteRecords requests."},
		{Name: "fetch.purgatory.purge.interval.requests", Type: Int, Default: "1000", Doc: "The number of requests between purges of delayed Fetch requests."},
		{Name: "producer.purgatory.purge.interval.requests", Type: Int, Default: "1000", Doc: "The number of requests between purges of delayed Produce requests."},
		{Name: "share.fetch.purgatory.purge.interval.requests", Type: Int, Default: "1000", Doc: "The number of requests between purges of delayed ShareFetch requests."},
	}},
	{noRefresh, []Property{
		{Name: "group.consumer.regex.refresh.interval.ms", Type: Int, Default: "600000", Limit: atLeast(10000), Doc: "The interval at which pattern subscriptions are matched against new topics."},
	}},
	{noShare, []Property{
		{Name: "group.share.assignors", Type: List, Default: "simple", Doc: "The assignors of share groups."},
		{Name: "group.share.max.groups", Type: Int, Default: "10", Limit: atLeast(1), Doc: "The maximum number of share groups."},
		{Name: "group.share.persister.class.name", Type: String, Default: "org.apache.kafka.server.share.persister.DefaultStatePersister", Doc: "The class that persists the state of share groups."},
		{Name: "share.coordinator.append.linger.ms", Type: Int, Default: "-1", Limit: atLeast(-1), Doc: "How long the coordinator waits for more records before it writes."},
		{Name: "share.coordinator.cached.buffer.max.bytes", Type: Int, Default: "1048588", Limit: atLeast(524288), Change: ClusterWide, Doc: "The maximum size of a buffer that the coordinator reuses for its next write."},
		{Name: "share.coordinator.cold.partition.snapshot.interval.ms", Type: Int, Default: "300000", Limit: atLeast(1), Doc: "The interval between state snapshots of an idle partition."},
		{Name: "share.coordinator.load.buffer.size", Type: Int, Default: "5242880", Limit: atLeast(1), Doc: "The read buffer size for loading the share state topic, in bytes."},
		{Name: "share.coordinator.snapshot.update.records.per.snapshot", Type: Int, Default: "500", Limit: between(0, 500), Doc: "The number of updates between state snapshots."},
		{Name: "share.coordinator.state.topic.compression.codec", Type: Int, Default: "0", Doc: "The compression codec of the share state topic."},
		{Name: "share.coordinator.state.topic.prune.interval.ms", Type: Int, Default: "300000", Limit: atLeast(1), Doc: "The interval at which the share state topic is pruned."},
	}},
	{stickyOnly, []Property{
		{Name: "group.streams.assignors", Type: List, Default: "sticky", Doc: "The assignors of streams groups."},
		{Name: "group.streams.rack.aware.assignment.tags", Type: List, Unset: true, Doc: "The client tags across which standby replicas are spread."},
	}},
	{"The coordinator keeps topology descriptions in memory" + shownOnly, []Property{
		{Name: "group.streams.topology.description.plugin.class", Type: Class, Unset: true, Doc: "The class that stores topology descriptions."},
	}},
	{noCoordinator, []Property{
		{Name: "group.coordinator.append.linger.ms", Type: Int, Default: "-1", Limit: atLeast(-1), Doc: "How long the coordinator waits for more records before it writes."},
		{Name: "group.coordinator.cached.buffer.max.bytes", Type: Int, Default: "1048588", Limit: atLeast(524288), Change: ClusterWide, Doc: "The maximum size of a buffer that the coordinator reuses for its next write."},
		{Name: "offsets.load.buffer.size", Type: Int, Default: "5242880", Limit: atLeast(1), Doc: "The read buffer size for loading __consumer_offsets, in bytes."},
		{Name: "offsets.topic.compression.codec", Type: Int, Default: "0", Doc: "The compression codec of __consumer_offsets."},
	}},
	{noStorage, []Property{
		{Name: "log.dir.failure.timeout.ms", Type: Long, Default: "30000", Limit: atLeast(1), Doc: "How long a broker waits for the controller after a data directory has failed."},
		{Name: "log.flush.offset.checkpoint.interval.ms", Type: Int, Default: "60000", Limit: atLeast(0), Doc: "The interval between checkpoints of recovery points."},
		{Name: "log.flush.start.offset.checkpoint.interval.ms", Type: Int, Default: "60000", Limit: atLeast(0), Doc: "The interval between checkpoints of log start offsets."},
		{Name: "log.initial.task.delay.ms", Type: Long, Default: "30000", Limit: atLeast(0), Doc: "The delay after startup before background log tasks start."},
		{Name: "producer.id.expiration.check.interval.ms", Type: Int, Default: "600000", Limit: atLeast(1), Doc: "The interval between checks for expired producer ids."},
	}},
	{noMetrics, []Property{
		{Name: "metrics.num.samples", Type: Int, Default: "2", Limit: atLeast(1), Doc: "The number of samples kept per metric."},
		{Name: "metrics.recording.level", Type: String, Default: "INFO", Doc: "The recording level of metrics."},
		{Name: "metrics.sample.window.ms", Type: Long, Default: "30000", Limit: atLeast(1), Doc: "The length of a metric sample."},
	}},
	{noSocket, []Property{
		{Name: "queued.max.requests", Type: Int, Default: "500", Limit: atLeast(1), Doc: "The maximum number of queued requests."},
		{Name: "socket.listen.backlog.size", Type: Int, Default: "50", Limit: atLeast(1), Doc: "The maximum number of connections waiting to be accepted."},
		{Name: "socket.receive.buffer.bytes", Type: Int, Default: "102400", Doc: "The socket receive buffer size."},
		{Name: "socket.send.buffer.bytes", Type: Int, Default: "102400", Doc: "The socket send buffer size."},
	}},
	{noTiering, []Property{
		{Name: "remote.log.index.file.cache.total.size.bytes", Type: Long, Default: "1073741824", Limit: atLeast(1), Change: ClusterWide, Doc: "The size of the local cache of remote segment indexes, in bytes."},
		{Name: "remote.log.index.file.cache.ttl.ms", Type: Long, Default: "900000", Limit: atLeast(-1), Doc: "How long a remote segment index stays cached."},
		{Name: "remote.log.manager.copy.quota.window.num", Type: Int, Default: "11", Limit: atLeast(1), Doc: "The number of windows of the remote copy quota."},
		{Name: "remote.log.manager.copy.quota.window.size.seconds", Type: Int, Default: "1", Limit: atLeast(1), Doc: "The length of each remote copy quota window."},
		{Name: "remote.log.manager.expiration.thread.pool.size", Type: Int, Default: "10", Limit: atLeast(1), Change: ClusterWide, Doc: "The number of threads that delete expired remote segments."},
		{Name: "remote.log.manager.fetch.quota.window.num", Type: Int, Default: "11", Limit: atLeast(1), Doc: "The number of windows of the remote fetch quota."},
		{Name: "remote.log.manager.fetch.quota.window.size.seconds", Type: Int, Default: "1", Limit: atLeast(1), Doc: "The length of each remote fetch quota window."},
		{Name: "remote.log.manager.follower.thread.pool.size", Type: Int, Default: "2", Limit: atLeast(1), Change: ClusterWide, Doc: "The number of threads for followers of tiered partitions."},
		{Name: "remote.log.manager.task.retry.jitter", Type: Double, Default: "0.2", Doc: "The jitter of the backoff after a failed copy to remote storage."},
		{Name: "remote.log.manager.thread.pool.size", Type: Int, Default: "2", Limit: atLeast(1), Doc: "The number of threads for tiered storage tasks."},
		{Name: "remote.log.metadata.custom.metadata.max.bytes", Type: Int, Default: "128", Limit: atLeast(0), Doc: "The maximum size of a storage plugin's custom metadata per segment."},
		{Name: "remote.log.metadata.manager.class.name", Type: String, Default: "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager", Doc: "The class of the remote log metadata manager."},
		{Name: "remote.log.metadata.manager.class.path", Type: String, Unset: true, Doc: "The class path of the remote log metadata manager."},
		{Name: "remote.log.metadata.manager.impl.prefix", Type: String, Default: "rlmm.config.", Doc: "The prefix of the properties of the remote log metadata manager."},
		{Name: "remote.log.metadata.manager.listener.name", Type: String, Unset: true, Doc: "The listener that the remote log metadata manager connects to."},
		{Name: "remote.log.metadata.consume.wait.ms", Type: Long, Default: "120000", Limit: atLeast(0), Doc: "How long an update of the remote log metadata topic may take to be read back."},
		{Name: "remote.log.metadata.initialization.retry.interval.ms", Type: Long, Default: "100", Limit: atLeast(0), Doc: "The backoff before initialization of the remote log metadata topic is retried."},
		{Name: "remote.log.metadata.initialization.retry.max.timeout.ms", Type: Long, Default: "120000", Limit: atLeast(0), Doc: "How long initialization of the remote log metadata topic is retried."},
		{Name: "remote.log.metadata.topic.num.partitions", Type: Int, Default: "50", Limit: atLeast(1), Doc: "The number of partitions of the remote log metadata topic."},
		{Name: "remote.log.metadata.topic.replication.factor", Type: Short, Default: "3", Limit: atLeast(1), Doc: "The replication factor of the remote log metadata topic."},
		{Name: "remote.log.metadata.topic.retention.ms", Type: Long, Default: "-1", Doc: "The retention time of the remote log metadata topic; -1 means no limit."},
		{Name: "remote.log.reader.max.pending.tasks", Type: Int, Default: "100", Limit: atLeast(1), Doc: "The maximum number of queued reads from remote storage."},
		{Name: "remote.log.storage.manager.class.name", NoEffect: noStoragePlugins, Type: String, Unset: true, Doc: "The class of the remote storage manager."},
		{Name: "remote.log.storage.manager.class.path", Type: String, Unset: true, Doc: "The class path of the remote storage manager."},
		{Name: "remote.log.storage.manager.impl.prefix", Type: String, Default: "rsm.config.", Doc: "The prefix of the properties of the remote storage manager."},
	}},
	{noJavaTLS, []Property{
		{
			Name: "ssl.engine.factory.class", NoEffect: noClasses, Type: Class, Unset: true, Change: PerBroker,
			Limit: classes("ssl.DefaultSslEngineFactory", "ssl.CommonNameLoggingSslEngineFactory"), Doc: "The class that creates TLS engines.",
		},
		{Name: "ssl.keymanager.algorithm", Type: String, Default: "SunX509", Change: PerBroker, Doc: "The algorithm of the Java key manager."},
		{Name: "ssl.keystore.type", Type: String, Default: "JKS", Change: PerBroker, Doc: "The format of the key store."},
		{Name: "ssl.protocol", Type: String, Default: "TLSv1.3", Change: PerBroker, Doc: "The protocol of the Java TLS context."},
		{Name: "ssl.provider", Type: String, Unset: true, Change: PerBroker, Doc: "The Java security provider for TLS."},
		{Name: "ssl.secure.random.implementation", Type: String, Unset: true, Change: PerBroker, Doc: "The Java random number generator for TLS."},
		{Name: "ssl.trustmanager.algorithm", Type: String, Default: "PKIX", Change: PerBroker, Doc: "The algorithm of the Java trust manager."},
		{Name: "ssl.truststore.type", Type: String, Default: "JKS", Change: PerBroker, Doc: "The format of the trust store."},
	}},
	{noSASL, []Property{
		{Name: "sasl.client.callback.handler.class", Type: Class, Unset: true, Doc: "The SASL client callback handler class."},
		{Name: "sasl.kerberos.kinit.cmd", Type: String, Default: "/usr/bin/kinit", Change: PerBroker, Doc: "The path of kinit."},
		{Name: "sasl.kerberos.min.time.before.relogin", Type: Long, Default: "60000", Change: PerBroker, Doc: "The minimum interval between Kerberos logins."},
		{Name: "sasl.kerberos.ticket.renew.jitter", Type: Double, Default: "0.05", Change: PerBroker, Doc: "The jitter of the ticket renewal time."},
		{Name: "sasl.kerberos.ticket.renew.window.factor", Type: Double, Default: "0.8", Change: PerBroker, Doc: "The fraction of its lifetime after which a ticket is renewed."},
		{Name: "sasl.login.callback.handler.class", Type: Class, Unset: true, Doc: "The SASL login callback handler class."},
		{Name: "sasl.login.class", Type: Class, Unset: true, Doc: "The SASL login class."},
		{Name: "sasl.login.connect.timeout.ms", Type: Int, Unset: true, Doc: "The timeout for connecting to an identity provider."},
		{Name: "sasl.login.read.timeout.ms", Type: Int, Unset: true, Doc: "The timeout for reading from an identity provider."},
		{Name: "sasl.login.refresh.buffer.seconds", Type: Short, Default: "300", Change: PerBroker, Doc: "How long before its expiration a credential is refreshed."},
		{Name: "sasl.login.refresh.min.period.seconds", Type: Short, Default: "60", Change: PerBroker, Doc: "The minimum interval between refreshes of a credential."},
		{Name: "sasl.login.refresh.window.factor", Type: Double, Default: "0.8", Change: PerBroker, Doc: "The fraction of its lifetime after which a credential is refreshed."},
		{Name: "sasl.login.refresh.window.jitter", Type: Double, Default: "0.05", Change: PerBroker, Doc: "The jitter of the credential refresh time."},
		{Name: "sasl.login.retry.backoff.max.ms", Type: Long, Default: "10000", Doc: "The maximum backoff between login attempts."},
		{Name: "sasl.login.retry.backoff.ms", Type: Long, Default: "100", Doc: "The initial backoff between login attempts."},
		{Name: "sasl.mechanism.controller.protocol", Type: String, Default: "GSSAPI", Doc: "The SASL mechanism between brokers and controllers."},
		{Name: "sasl.mechanism.inter.broker.protocol", Type: String, Default: "GSSAPI", Change: PerBroker, Doc: "The SASL mechanism between brokers."},
		{Name: "sasl.oauthbearer.assertion.algorithm", Type: String, Default: "RS256", Doc: "The signature algorithm of assertions."},
		{Name: "sasl.oauthbearer.assertion.claim.aud", Type: String, Unset: true, Doc: "The audience of assertions."},
		{Name: "sasl.oauthbearer.assertion.claim.exp.seconds", Type: Int, Default: "300", Limit: between(0, 86400), Doc: "How long an assertion is valid."},
		{Name: "sasl.oauthbearer.assertion.claim.iss", Type: String, Unset: true, Doc: "The issuer of assertions."},
		{Name: "sasl.oauthbearer.assertion.claim.jti.include", Type: Boolean, Default: "false", Doc: "Whether assertions have an id."},
		{Name: "sasl.oauthbearer.assertion.claim.nbf.seconds", Type: Int, Default: "60", Limit: between(0, 3600), Doc: "How long before its creation an assertion becomes valid."},
		{Name: "sasl.oauthbearer.assertion.claim.sub", Type: String, Unset: true, Doc: "The subject of assertions."},
		{Name: "sasl.oauthbearer.assertion.file", Type: String, Unset: true, Doc: "The file with a pregenerated assertion."},
		{Name: "sasl.oauthbearer.assertion.private.key.file", Type: String, Unset: true, Doc: "The file with the private key that signs assertions."},
		{Name: "sasl.oauthbearer.assertion.private.key.passphrase", Type: Password, Unset: true, Doc: "The passphrase of the private key that signs assertions."},
		{Name: "sasl.oauthbearer.assertion.template.file", Type: String, Unset: true, Doc: "The file with the template for assertions."},
		{Name: "sasl.oauthbearer.client.credentials.client.id", Type: String, Unset: true, Doc: "The client id at the identity provider."},
		{Name: "sasl.oauthbearer.client.credentials.client.secret", Type: Password, Unset: true, Doc: "The client secret at the identity provider."},
		{Name: "sasl.oauthbearer.jwt.retriever.class", Type: Class, Default: "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever", Doc: "The class that retrieves tokens."},
		{
			Name: "sasl.oauthbearer.jwt.validator.class", NoEffect: noClasses, Type: Class, Default: "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
			Limit: classes("oauthbearer.DefaultJwtValidator", "oauthbearer.BrokerJwtValidator"), Doc: "The class that validates tokens.",
		},
		{Name: "sasl.oauthbearer.scope", Type: String, Unset: true, Doc: "The scope that is requested."},
		{Name: "sasl.oauthbearer.scope.claim.name", Type: String, Default: "scope", Doc: "The token claim that holds the scope."},
		{Name: "sasl.oauthbearer.token.endpoint.url", Type: String, Unset: true, Doc: "The URL of the token endpoint."},
		{
			Name: "sasl.server.callback.handler.class", NoEffect: noClasses, Type: Class, Unset: true,
			Limit: classes( // not that for tokens without a signature, which are refused
				"oauthbearer.OAuthBearerValidatorCallbackHandler", "oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
				"plain.internals.PlainServerCallbackHandler", "scram.internals.ScramServerCallbackHandler", "authenticator.SaslServerCallbackHandler",
			),
			Doc: "The SASL server callback handler class.",
		},
	}},
}

// classes accepts classes of Kafka's, which are named below org.apache.kafka.common.security.
func classes(names ...string) Limit {
	for i := range names {
		names[i] = "org.apache.kafka.common.security." + names[i]
	}
	return checked("a built-in Kafka class", func(s string) error {
		if !slices.Contains(names, s) {
			return errors.New("custom classes are not supported; remove the property or use " + names[0])
		}
		return nil
	})
}

// ignoredProperties declares the properties of ignoredGroups.
func ignoredProperties() []Property {
	var all []Property
	for _, group := range ignoredGroups {
		for _, p := range group.properties {
			p.NoEffect = cmp.Or(p.NoEffect, group.why)
			all = append(all, p)
		}
	}
	return all
}
