package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// Values of the key type field of FindCoordinator.
const (
	coordinatorOfGroups       int8 = 0
	coordinatorOfTransactions int8 = 1
)

// FindCoordinator (key 10), versions 0 to 6, at any broker: the coordinator of a group or a transactional id.
// That is the leader of the partition of __consumer_offsets or __transaction_state to which the key hashes. The
// first request creates the topic. While that leader is down, the result is COORDINATOR_NOT_AVAILABLE.
//
// If this broker is the coordinator and is still loading its log, the response waits for the load, because some
// clients fail on COORDINATOR_LOAD_IN_PROGRESS. If another broker may have taken over the partition, this
// broker returns COORDINATOR_NOT_AVAILABLE instead of naming itself.
//   - 0: groups only.
//   - 1: the key type, an error message and throttle time.
//   - 2: unchanged.
//   - 3: flexible.
//   - 4: several keys (KIP-699).
//   - 5: TRANSACTION_ABORTABLE (KIP-890).
//   - 6: share groups (KIP-932).
//
// Requests for share coordinators get INVALID_REQUEST. Only Kafka's brokers send them.
func (b *Broker) findCoordinator(c *call, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	keys := req.CoordinatorKeys
	if c.version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	resp := kmsg.NewPtrFindCoordinatorResponse()
	many := len(keys) > fewTopics
	if many && !c.awaitPlace() {
		return nil
	}
	for _, key := range keys {
		resp.Coordinators = append(resp.Coordinators, b.coordinatorOf(c, req.CoordinatorType, key))
	}
	if many {
		b.largeResponses.Give(1)
	}
	loading, cancel := context.WithTimeout(c.ctx, openWait)
	defer cancel()
	began := time.Now()
	for i := range resp.Coordinators {
		if one := &resp.Coordinators[i]; one.NodeID == b.opts.NodeID {
			if err := b.awaitCoordinator(loading, req.CoordinatorType, one.Key); err != nil {
				one.NodeID, one.Host, one.Port = -1, "", -1
				one.ErrorCode, one.ErrorMessage = codeCoordinatorNotAvailable, message(err)
			}
		}
	}
	c.awaited(began)
	if c.version < 4 { // versions before 4 report the single result in top-level fields
		one := resp.Coordinators[0]
		resp.NodeID, resp.Host, resp.Port, resp.ErrorCode, resp.ErrorMessage = one.NodeID, one.Host, one.Port, one.ErrorCode, one.ErrorMessage
	}
	return resp
}

// awaitCoordinator waits until this broker has loaded the state of a key, and checks that it still coordinates it.
func (b *Broker) awaitCoordinator(ctx context.Context, kind int8, key string) error {
	if kind == coordinatorOfGroups {
		b.opts.Groups.AwaitLoaded(ctx, key)
		return b.opts.Groups.Coordinates(ctx, key)
	}
	b.opts.TxnCoordinator.AwaitLoaded(ctx, key)
	return b.opts.TxnCoordinator.Coordinates(ctx, key)
}

func (b *Broker) coordinatorOf(c *call, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	found := kmsg.NewFindCoordinatorResponseCoordinator()
	found.Key, found.NodeID, found.Port = key, -1, -1
	var broker *metadata.Broker
	var at *metadata.Listener
	topic, err := b.coordinatorTopic(c, kind, key)
	if err == nil {
		broker, err = b.findCoordinatorOf(c, topic, key)
	}
	if err == nil {
		if at = broker.Listener(c.listener()); at == nil {
			err = fmt.Errorf("%w: broker %d advertises no address for listener %s", errNoCoordinator, broker.ID, c.listener())
		}
	}
	if err != nil {
		found.ErrorCode, found.ErrorMessage = code(err), message(err)
		return found
	}
	found.NodeID, found.Host, found.Port = broker.ID, at.Host, at.Port
	return found
}

// coordinatorTopic returns the internal topic of a kind of coordinator, if the client may look up the key.
func (b *Broker) coordinatorTopic(c *call, kind int8, key string) (string, error) {
	switch kind {
	case coordinatorOfGroups:
		return group.Topic, c.session.authorize(acl.Describe, acl.Group, key)
	case coordinatorOfTransactions:
		if err := b.requireTransactions(); err != nil {
			b.rejectedTransactional(c, key, err)
			// CLUSTER_AUTHORIZATION_FAILED is one of only two codes that stop librdkafka from retrying forever.
			// Java's producer shows the error message.
			return "", metadata.Errorf(codeClusterAuthorizationFailed, "%v", err)
		}
		return txn.Topic, c.session.authorize(acl.Describe, acl.TransactionalID, key)
	}
	return "", fmt.Errorf("%w: coordinator type %d is not supported; only group and transaction coordinators are available", errInvalidRequest, kind)
}

func (b *Broker) findCoordinatorOf(c *call, name, key string) (*metadata.Broker, error) {
	began := time.Now()
	topic, err := b.internalTopic(c.ctx, name)
	c.awaited(began)
	if err != nil {
		return nil, err
	}
	n := coordinator.PartitionFor(key, int32(len(topic.Partitions)))
	p := topic.Partitions[n]
	if p.Leader == metadata.NoLeader {
		return nil, fmt.Errorf("%w: partition %d of %s has no leader; its replicas are on brokers %v", errNoCoordinator, n, name, p.Replicas)
	}
	broker := b.ctl.Image().Broker(p.Leader)
	if broker == nil || broker.Fenced {
		return nil, fmt.Errorf("%w: broker %d, the leader of partition %d of %s, is unavailable", errNoCoordinator, p.Leader, n, name)
	}
	return broker, nil
}

// rejectedTransactional logs that a producer was rejected because transactions are not enabled.
func (b *Broker) rejectedTransactional(c *call, id string, why error) {
	b.warnLimited("rejected transactional producer",
		"client_id", c.clientID, "client", c.session.client.RemoteAddr(), "transactional_id", metadata.Clip(id), "error", why)
}

var errNoCoordinator = errors.New("the coordinator is not available")

// internalTopic returns a coordinator's topic, and creates it if it does not exist.
func (b *Broker) internalTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if t := b.ctl.Image().TopicByName(name); t != nil {
		return t, nil
	}
	created, err := binding.CreateTopic(ctx, b.ctl, b.newInternalTopic(name))
	if err != nil {
		return nil, fmt.Errorf("%w: cannot create %s: %v", errNoCoordinator, name, err)
	}
	return created, nil
}

// newInternalTopic returns the request that creates an internal topic, or nil if no coordinator uses the topic.
func (b *Broker) newInternalTopic(name string) *clusterv1.CreateTopics_Topic {
	switch {
	case name == group.Topic:
		return b.opts.Groups.NewTopic()
	case name == txn.Topic && b.requireTransactions() == nil:
		return b.opts.TxnCoordinator.NewTopic()
	case name == metadata.ShareGroupStateTopic && b.ctl.Image().FeatureLevel(metadata.ShareVersion) > 0:
		return b.opts.ShareState.NewTopic()
	}
	return nil
}
