package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

const wireKeys = wire.MaxKey + 1

// where identifies which broker can serve a request.
type where int8

const (
	anyBroker        where = iota
	leader                 // the leader of the partition
	groupCoordinator       // the coordinator of the group
	txnCoordinator         // the coordinator of the transactional id
	controller             // any broker; it forwards the request to the active controller
)

// String returns the name that docs/reference/protocol.md uses.
func (w where) String() string {
	return [...]string{"any broker", "partition leader", "group coordinator", "transaction coordinator", "controller, forwarded"}[w]
}

// row describes one API in the table that apis returns. Dispatch, ApiVersions, metrics and
// docs/reference/protocol.md are derived from it.
type row struct {
	key         int16
	name        string
	min, max    int16 // the range of supported versions, inclusive
	where       where
	note        string           // the parts of the API that are not served, for docs/reference/protocol.md
	feature     metadata.Feature // the feature level from which ApiVersions lists the API; zero if none is needed
	permissions []permission     // the permissions that the client needs; empty if isFree is set
	isFree      bool

	needsCollector bool // ApiVersions lists the API only if the broker collects client metrics

	// Exactly one of the following handlers is set. The package comment describes the four kinds.
	immediate func(*Broker, *call, kmsg.Request) kmsg.Response
	deferred  func(*Broker, *call, kmsg.Request, *reply)
	blocking  func(*Broker, *call, kmsg.Request) kmsg.Response
	raw       func(*session, *call, []byte) (func(), error)
}

// listed reports whether ApiVersions lists the API at the cluster's feature levels.
func (r *row) listed(img *metadata.Image) bool {
	return img.FeatureLevel(r.feature.Name) >= r.feature.Level
}

// apis returns the table of supported APIs. It is a function and not a variable, because the ApiVersions
// handler is in the table and also reads it.
func apis() []row {
	return []row{
		raw(produceKey, 0, 13, leader, (*session).produce).needs(acl.Write, acl.Topic, acl.TransactionalID).to("write in a transaction").
			except("versions 0 to 2 are advertised but rejected, as in Kafka"),
		raw(fetchKey, 4, 18, leader, (*session).fetch).needs(acl.Read, acl.Topic).except("replica fetches return TOPIC_AUTHORIZATION_FAILED"),
		blocking(1, 11, leader, (*Broker).listOffsets).needs(acl.Describe, acl.Topic),
		blocking(0, 13, anyBroker, (*Broker).metadata).needs(acl.Describe, acl.Topic).needs(acl.Create, acl.Topic).or(acl.Create, acl.Cluster).to("create a topic"),
		deferred(2, 10, groupCoordinator, (*Broker).offsetCommit).needs(acl.Read, acl.Group, acl.Topic),
		deferred(1, 10, groupCoordinator, (*Broker).offsetFetch).needs(acl.Describe, acl.Group, acl.Topic),
		blocking(0, 6, anyBroker, (*Broker).findCoordinator).needs(acl.Describe, acl.Group, acl.TransactionalID).except("share state keys (type 2) return INVALID_REQUEST"),
		deferred(0, 9, groupCoordinator, (*Broker).joinGroup).needs(acl.Read, acl.Group),
		deferred(0, 4, groupCoordinator, (*Broker).heartbeat).needs(acl.Read, acl.Group),
		deferred(0, 5, groupCoordinator, (*Broker).leaveGroup).needs(acl.Read, acl.Group),
		deferred(0, 5, groupCoordinator, (*Broker).syncGroup).needs(acl.Read, acl.Group),
		deferred(0, 6, groupCoordinator, (*Broker).describeGroups).needs(acl.Describe, acl.Group),
		deferred(0, 5, anyBroker, (*Broker).listGroups).needs(acl.Describe, acl.Group).or(acl.Describe, acl.Cluster),
		deferred(0, 3, groupCoordinator, (*Broker).deleteGroups).needs(acl.Delete, acl.Group),
		deferred(0, 0, groupCoordinator, (*Broker).offsetDelete).needs(acl.Delete, acl.Group).needs(acl.Read, acl.Topic),
		deferred(0, 1, groupCoordinator, (*Broker).consumerGroupHeartbeat).needs(acl.Read, acl.Group).needs(acl.Describe, acl.Topic).since(metadata.GroupVersion, 1),
		deferred(0, 1, groupCoordinator, (*Broker).consumerGroupDescribe).needs(acl.Describe, acl.Group, acl.Topic).since(metadata.GroupVersion, 1),
		deferred(0, 1, groupCoordinator, (*Broker).streamsGroupHeartbeat).needs(acl.Read, acl.Group).needs(acl.Describe, acl.Topic).since(metadata.StreamsVersion, 1),
		deferred(0, 1, groupCoordinator, (*Broker).streamsGroupDescribe).needs(acl.Describe, acl.Group, acl.Topic).since(metadata.StreamsVersion, 1),
		deferred(0, 0, groupCoordinator, (*Broker).streamsGroupTopologyDescriptionUpdate).needs(acl.Read, acl.Group).since(metadata.StreamsVersion, 1),
		deferred(1, 2, leader, (*Broker).shareFetch).needs(acl.Read, acl.Group, acl.Topic).since(metadata.ShareVersion, 1),
		deferred(1, 2, leader, (*Broker).shareAcknowledge).needs(acl.Read, acl.Group, acl.Topic).since(metadata.ShareVersion, 1),
		deferred(1, 1, groupCoordinator, (*Broker).shareGroupHeartbeat).needs(acl.Read, acl.Group).needs(acl.Describe, acl.Topic).since(metadata.ShareVersion, 1),
		deferred(1, 1, groupCoordinator, (*Broker).shareGroupDescribe).needs(acl.Describe, acl.Group, acl.Topic).since(metadata.ShareVersion, 1),
		blocking(0, 1, groupCoordinator, (*Broker).describeShareGroupOffsets).needs(acl.Describe, acl.Group, acl.Topic).since(metadata.ShareVersion, 1),
		blocking(0, 0, groupCoordinator, (*Broker).alterShareGroupOffsets).needs(acl.Read, acl.Group, acl.Topic).since(metadata.ShareVersion, 1),
		deferred(0, 0, groupCoordinator, (*Broker).deleteShareGroupOffsets).needs(acl.Delete, acl.Group).needs(acl.Read, acl.Topic).since(metadata.ShareVersion, 1),
		blocking(0, 1, anyBroker, (*Broker).saslHandshake).free(),
		immediate(0, 5, anyBroker, (*Broker).apiVersions).free(),
		blocking(2, 7, controller, (*Broker).createTopics).needs(acl.Create, acl.Topic).or(acl.Create, acl.Cluster).needs(acl.DescribeConfigs, acl.Topic).to("receive the topic's configuration"),
		blocking(1, 6, controller, (*Broker).deleteTopics).needs(acl.Delete, acl.Topic).or(acl.Delete, acl.Cluster),
		blocking(0, 2, leader, (*Broker).deleteRecords).needs(acl.Delete, acl.Topic),
		blocking(0, 5, anyBroker, (*Broker).initProducerID).needs(acl.Write, acl.Topic).or(acl.IdempotentWrite, acl.Cluster).
			needs(acl.Write, acl.TransactionalID).to("use a transactional id, which needs no other permission").except("two-phase commit (KIP-939)"),
		blocking(0, 5, txnCoordinator, (*Broker).addPartitionsToTxn).needs(acl.Write, acl.TransactionalID, acl.Topic).
			or(acl.ClusterAction, acl.Cluster).to("use version 4 or higher").transactional(),
		blocking(0, 4, txnCoordinator, (*Broker).addOffsetsToTxn).needs(acl.Write, acl.TransactionalID).needs(acl.Read, acl.Group).transactional(),
		blocking(0, 5, txnCoordinator, (*Broker).endTxn).needs(acl.Write, acl.TransactionalID).transactional(),
		blocking(1, 2, leader, (*Broker).writeTxnMarkers).needs(acl.Alter, acl.Cluster).or(acl.ClusterAction, acl.Cluster).transactional(),
		blocking(0, 6, groupCoordinator, (*Broker).txnOffsetCommit).needs(acl.Write, acl.TransactionalID).needs(acl.Read, acl.Group, acl.Topic).transactional(),
		blocking(0, 0, txnCoordinator, (*Broker).describeTransactions).needs(acl.Describe, acl.TransactionalID, acl.Topic).transactional(),
		blocking(0, 2, anyBroker, (*Broker).listTransactions).needs(acl.Describe, acl.TransactionalID).transactional(),
		immediate(2, 4, leader, (*Broker).offsetForLeaderEpoch).needs(acl.Describe, acl.Topic).or(acl.ClusterAction, acl.Cluster),
		blocking(1, 2, anyBroker, (*Broker).alterReplicaLogDirs).needs(acl.Alter, acl.Cluster),
		immediate(1, 5, anyBroker, (*Broker).describeLogDirs).needs(acl.Describe, acl.Cluster),
		raw(saslAuthenticateKey, 0, 2, anyBroker, (*session).saslAuthenticate).free(),
		blocking(0, 3, controller, (*Broker).createPartitions).needs(acl.Alter, acl.Topic),
		blocking(0, 2, controller, (*Broker).describeQuorum).needs(acl.Describe, acl.Cluster),
		immediate(1, 3, anyBroker, (*Broker).describeACLs).needs(acl.Describe, acl.Cluster),
		blocking(1, 3, controller, (*Broker).createACLs).needs(acl.Alter, acl.Cluster),
		blocking(1, 3, controller, (*Broker).deleteACLs).needs(acl.Alter, acl.Cluster),
		blocking(1, 4, anyBroker, (*Broker).describeConfigs).needs(acl.DescribeConfigs, acl.Topic, acl.Group, acl.Cluster),
		blocking(0, 2, controller, (*Broker).alterConfigs).needs(acl.AlterConfigs, acl.Topic, acl.Group, acl.Cluster).except("logger levels, as in Kafka"),
		blocking(0, 1, controller, (*Broker).incrementalAlterConfigs).needs(acl.AlterConfigs, acl.Topic, acl.Group, acl.Cluster),
		blocking(0, 1, anyBroker, (*Broker).listConfigResources).needs(acl.DescribeConfigs, acl.Cluster),
		immediate(0, 0, anyBroker, (*Broker).getTelemetrySubscriptions).free().withCollector(),
		blocking(0, 0, anyBroker, (*Broker).pushTelemetry).free().withCollector(),
		immediate(0, 1, anyBroker, (*Broker).describeClientQuotas).needs(acl.DescribeConfigs, acl.Cluster),
		blocking(0, 1, controller, (*Broker).alterClientQuotas).needs(acl.AlterConfigs, acl.Cluster),
		immediate(0, 0, anyBroker, (*Broker).describeUserScramCredentials).needs(acl.Describe, acl.Cluster),
		blocking(0, 0, controller, (*Broker).alterUserScramCredentials).needs(acl.Alter, acl.Cluster),
		blocking(0, 2, controller, (*Broker).updateFeatures).needs(acl.Alter, acl.Cluster),
		blocking(0, 2, controller, (*Broker).electLeaders).needs(acl.Alter, acl.Cluster),
		blocking(0, 1, controller, (*Broker).alterPartitionReassignments).needs(acl.Alter, acl.Cluster).since(metadata.MetadataVersion, metadata.LevelReplication),
		blocking(0, 0, anyBroker, (*Broker).listPartitionReassignments).needs(acl.Describe, acl.Cluster),
		blocking(0, 2, anyBroker, (*Broker).describeCluster).needs(acl.Describe, acl.Cluster).to("receive the authorized operations"),
		blocking(0, 0, controller, (*Broker).unregisterBroker).needs(acl.Alter, acl.Cluster).since(metadata.MetadataVersion, metadata.LevelReplication),
		immediate(0, 0, leader, (*Broker).describeProducers).needs(acl.Read, acl.Topic),
		immediate(0, 0, anyBroker, (*Broker).describeTopicPartitions).needs(acl.Describe, acl.Topic),
	}
}

// request is a pointer to a kmsg request.
type request[T any] interface {
	*T
	kmsg.Request
}

func newRow[T any, P request[T]](minVersion, maxVersion int16, at where) row {
	key := P(new(T)).Key()
	return row{key: key, name: apiName(key), min: minVersion, max: maxVersion, where: at}
}

// immediate builds the row of a handler that returns the response and must not block. A nil response closes the
// connection.
func immediate[T any, P request[T]](minVersion, maxVersion int16, at where, h func(*Broker, *call, P) kmsg.Response) row {
	r := newRow[T, P](minVersion, maxVersion, at)
	r.immediate = func(b *Broker, c *call, req kmsg.Request) kmsg.Response { return h(b, c, req.(P)) }
	return r
}

// deferred builds the row of a handler that may return before there is a response. The handler must not block.
// It must ensure that reply.send is called exactly once, before or after it returns, from any goroutine.
func deferred[T any, P request[T]](minVersion, maxVersion int16, at where, h func(*Broker, *call, P, *reply)) row {
	r := newRow[T, P](minVersion, maxVersion, at)
	r.deferred = func(b *Broker, c *call, req kmsg.Request, re *reply) { h(b, c, req.(P), re) }
	return r
}

// blocking builds the row of a handler that may block until c.ctx is done.
func blocking[T any, P request[T]](minVersion, maxVersion int16, at where, h func(*Broker, *call, P) kmsg.Response) row {
	r := newRow[T, P](minVersion, maxVersion, at)
	r.blocking = func(b *Broker, c *call, req kmsg.Request) kmsg.Response { return h(b, c, req.(P)) }
	return r
}

// raw builds the row of a handler that decodes the body and encodes the response itself.
func raw(key, minVersion, maxVersion int16, at where, h func(*session, *call, []byte) (func(), error)) row {
	return row{key: key, name: apiName(key), min: minVersion, max: maxVersion, where: at, raw: h}
}

// apiName returns Kafka's name of an API.
func apiName(key int16) string {
	api, _ := wire.LookupAPI(key)
	return api.Name
}

// except documents the parts of the API that are not served.
func (r row) except(s string) row {
	r.note = s
	return r
}

// withCollector marks a client telemetry API, which is advertised only if a metrics collector is configured.
func (r row) withCollector() row {
	r.needsCollector = true
	return r.except("advertised only if telemetry.otlp.url is set")
}

// since leaves the API out of ApiVersions until the cluster has reached a level of a feature. Requests still reach the
// handler, which rejects them with metadata.Image.RequireFeature.
func (r row) since(feature string, level int32) row {
	r.feature = metadata.Feature{Name: feature, Level: level}
	return r
}

// transactional marks an API that exists only for transactions.
func (r row) transactional() row { return r.since(metadata.TransactionVersion, 1) }
