package broker

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// autoCreateTimeout is how long Metadata waits for topics to be created
// (docs/development/adr/0003-metadata-waits-for-topics-it-creates.md). It is short because the request may
// also list existing topics, and the controller may be unavailable.
const autoCreateTimeout = 3 * time.Second

// fewTopics is the most topics that a request may have without needing a slot of largeResponses.
const fewTopics = 100

// awaitPlace acquires a slot of largeResponses, which the caller must release. It returns false if the broker
// closes or the request times out.
func (c *call) awaitPlace() bool {
	defer c.awaited(time.Now())
	return c.session.broker.largeResponses.Take(c.ctx, 1, 0, memory.Small) == nil
}

// Metadata (key 3), versions 0 to 13, at any broker: the live brokers, and topics with their partitions and
// leaders. Unknown topics are created if the client and auto.create.topics.enable allow it. Unlike Kafka's, the
// response waits for the creation, and includes the new topic with its leaders.
//   - 0: an empty topic list selects all topics. A replica whose broker is down is omitted, and its partition
//     gets REPLICA_NOT_AVAILABLE.
//   - 1: a null list selects all topics, and an empty list none. The controller, racks and internal topics.
//   - 2: cluster id.
//   - 3: throttle time.
//   - 4: AllowAutoTopicCreation; earlier versions always allow it.
//   - 5: offline replicas.
//   - 6: unchanged.
//   - 7: leader epochs (KIP-320).
//   - 8: authorized operations, on request (KIP-430).
//   - 9: flexible.
//   - 10: topic ids in the response (KIP-516).
//   - 11: the cluster's authorized operations are removed.
//   - 12: lookup by topic id.
//   - 13: a top-level error code (KIP-1102), which is always 0 here.
func (b *Broker) metadata(c *call, req *kmsg.MetadataRequest) kmsg.Response {
	repeated := c.session.servedMetadata.Swap(true)
	if req.Topics == nil || c.version == 0 && len(req.Topics) == 0 {
		return b.allTopics(c, req)
	}
	if repeated && len(req.Topics) > 0 && c.session.mustMove() {
		// This broker's image may name leaders that have been replaced, and clients keep querying a broker to
		// which they are connected. Closing the connection makes them query another one. The first request is
		// served, because a new client needs the other addresses, and franz-go fails its records if a
		// connection closes before its first response.
		return nil
	}
	rejected, ok := c.hiddenTopics(req.Topics)
	if !ok {
		return nil
	}
	if b.settings.AutoCreateTopics && (req.AllowAutoTopicCreation || c.version < 4) {
		b.autoCreate(c, req.Topics, rejected)
	}
	if len(req.Topics) > fewTopics {
		if !c.awaitPlace() {
			return nil
		}
		defer b.largeResponses.Give(1)
	}
	v := metadataView{img: b.ctl.Image(), session: c.session, listener: c.listener(), version: c.version, authorized: req.IncludeTopicAuthorizedOperations}
	resp := b.metadataHead(v.img, v.listener, c.session.operationsAsked(req))
	type question struct {
		id   metadata.ID
		name string
	}
	seen := map[question]bool{}
	for _, rt := range req.Topics {
		q := question{rt.TopicID, orEmpty(rt.Topic)}
		if !seen[q] {
			seen[q] = true
			resp.Topics = append(resp.Topics, v.asked(rt, rejected[q.name]))
		}
	}
	return resp
}

// hiddenTopics returns an error for each requested topic that the client may not describe. ok is false if
// awaitPlace fails.
func (c *call) hiddenTopics(topics []kmsg.MetadataRequestTopic) (rejected map[string]error, ok bool) {
	rejected = map[string]error{}
	b := c.session.broker
	if b.authorizer() == nil {
		return rejected, true
	}
	if len(topics) > fewTopics {
		if !c.awaitPlace() {
			return nil, false
		}
		defer b.largeResponses.Give(1)
	}
	for _, rt := range topics {
		name := orEmpty(rt.Topic)
		byID := rt.TopicID != metadata.ID{} // Java's client sends an empty name with an id
		if _, again := rejected[name]; byID || rt.Topic == nil || again {
			continue
		}
		if err := c.session.authorize(acl.Describe, acl.Topic, name); err != nil {
			rejected[name] = err
		}
	}
	return rejected, true
}

// operationsAsked returns the client's authorized operations on the cluster if it requested them, and otherwise
// the field's default.
func (s *session) operationsAsked(req *kmsg.MetadataRequest) int32 {
	if !req.IncludeClusterAuthorizedOperations {
		return math.MinInt32
	}
	return s.clusterOperations()
}

// metadataHead returns a response without topics, for the clients of a listener.
func (b *Broker) metadataHead(img *metadata.Image, listener string, operations int32) *kmsg.MetadataResponse {
	resp := kmsg.NewPtrMetadataResponse()
	for _, br := range img.Brokers() {
		if at := br.Listener(listener); at != nil && !br.Fenced {
			resp.Brokers = append(resp.Brokers, metadataBroker(br, at))
		}
	}
	// All brokers are fenced while the whole cluster stops. librdkafka would forget them all, and never reconnect.
	if self := img.Broker(b.opts.NodeID); len(resp.Brokers) == 0 && self != nil && self.Listener(listener) != nil {
		resp.Brokers = append(resp.Brokers, metadataBroker(self, self.Listener(listener)))
	}
	id := img.ClusterID()
	resp.ClusterID, resp.ControllerID = &id, b.advertisedController(img, listener)
	resp.AuthorizedOperations = operations
	return resp
}

func metadataBroker(br *metadata.Broker, at *metadata.Listener) kmsg.MetadataResponseBroker {
	mb := kmsg.NewMetadataResponseBroker()
	mb.NodeID, mb.Host, mb.Port = br.ID, at.Host, at.Port
	if br.Rack != "" {
		mb.Rack = &br.Rack
	}
	return mb
}

// advertisedController returns the broker to which admin clients should send controller requests. Any broker
// forwards them, so it only has to be alive and reachable on the listener.
func (b *Broker) advertisedController(img *metadata.Image, listener string) int32 {
	node, _ := img.Controller()
	alive := func(id int32) bool {
		br := img.Broker(id)
		return br != nil && !br.Fenced && br.Listener(listener) != nil
	}
	if alive(node) {
		return node
	}
	if alive(b.opts.NodeID) {
		return b.opts.NodeID
	}
	for _, br := range img.Brokers() {
		if alive(br.ID) {
			return br.ID
		}
	}
	return -1
}

// metadataView builds the topics of a response for the clients of one listener, all from the same image.
type metadataView struct {
	img        *metadata.Image
	session    *session
	listener   string
	version    int16
	authorized bool
}

// asked returns the result for a requested topic. rejected is the error of its authorization or automatic
// creation, if any.
func (v *metadataView) asked(rt kmsg.MetadataRequestTopic, rejected error) kmsg.MetadataResponseTopic {
	missing := kmsg.NewMetadataResponseTopic()
	missing.Topic, missing.TopicID = rt.Topic, rt.TopicID
	byID := rt.TopicID != metadata.ID{}
	if !byID && code(rejected) == codeTopicAuthorizationFailed { // the result must not reveal whether the topic exists
		missing.ErrorCode = codeTopicAuthorizationFailed
		return missing
	}
	if v.authorized && !byID {
		missing.AuthorizedOperations = v.session.operations(acl.Topic, orEmpty(rt.Topic))
	}
	switch {
	case v.version < 12 && (byID || rt.Topic == nil):
		missing.ErrorCode = codeInvalidRequest // versions 10 and 11 have the id field, but do not support lookup by id
		missing.Topic = kmsg.StringPtr(orEmpty(rt.Topic))
	case byID:
		missing.Topic, missing.ErrorCode = nil, codeUnknownTopicID
		if t := v.img.TopicByID(rt.TopicID); t != nil {
			err := v.session.authorize(acl.Describe, acl.Topic, t.Name)
			if err == nil {
				return v.topic(t)
			}
			missing.ErrorCode = code(err)
		}
	case rt.Topic == nil:
		missing.ErrorCode = codeUnknownTopicID // the request has neither a name nor an id for this topic
	default:
		if t := v.img.TopicByName(*rt.Topic); t != nil {
			return v.topic(t)
		}
		missing.ErrorCode, missing.IsInternal = codeUnknownTopicOrPartition, v.img.IsInternalTopic(*rt.Topic)
		if !validTopicName(*rt.Topic) {
			missing.ErrorCode = codeInvalidTopic
		}
		if rejected != nil {
			missing.ErrorCode = code(rejected)
		}
	}
	return missing
}

func (v *metadataView) topic(t *metadata.Topic) kmsg.MetadataResponseTopic {
	mt := kmsg.NewMetadataResponseTopic()
	mt.Topic, mt.TopicID, mt.IsInternal = &t.Name, t.ID, v.img.IsInternalTopic(t.Name)
	if v.authorized {
		mt.AuthorizedOperations = v.session.operations(acl.Topic, t.Name)
	}
	mt.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, p := range t.Partitions {
		mt.Partitions[i] = v.partition(p)
	}
	return mt
}

// partition describes a partition. It reports the leader only if that broker is listed in the response.
func (v *metadataView) partition(p *metadata.Partition) kmsg.MetadataResponseTopicPartition {
	mp := kmsg.NewMetadataResponseTopicPartition()
	mp.Partition, mp.LeaderEpoch, mp.Replicas, mp.ISR = p.Index, p.LeaderEpoch, p.Replicas, p.ISR
	for _, id := range p.Replicas {
		if !v.serves(p, id) {
			mp.OfflineReplicas = append(mp.OfflineReplicas, id)
		}
	}
	down := func(id int32) bool { return slices.Contains(mp.OfflineReplicas, id) }
	if v.version == 0 && len(mp.OfflineReplicas) > 0 {
		mp.Replicas = slices.DeleteFunc(slices.Clone(p.Replicas), down)
		mp.ISR = slices.DeleteFunc(slices.Clone(p.ISR), down)
		mp.ErrorCode = codeReplicaNotAvailable
	}
	mp.Leader = p.Leader
	if p.Leader == metadata.NoLeader || down(p.Leader) {
		mp.Leader, mp.ErrorCode = metadata.NoLeader, codeLeaderNotAvailable
		if br := v.img.Broker(p.Leader); v.version >= 6 && br != nil && !br.Fenced && br.Listener(v.listener) == nil {
			mp.ErrorCode = codeListenerNotFound
		}
	}
	return mp
}

// serves reports whether a replica's broker is alive, has the directory of the replica online, and has the clients' listener.
func (v *metadataView) serves(p *metadata.Partition, id int32) bool {
	br := v.img.Broker(id)
	if br == nil || br.Fenced || br.Listener(v.listener) == nil {
		return false
	}
	dir, ok := p.Directory(id)
	return ok && br.Online(dir)
}

// replicationFactor returns this broker's configured default, or -1 to let the controller choose. The
// controller knows the number of nodes, and whether the cluster supports replication yet.
func replicationFactor(img *metadata.Image, configured int16) int32 {
	if configured == 0 || !img.Replicates() {
		return -1
	}
	return int32(configured)
}

// autoCreate creates the unknown topics that have no error in rejected yet. It adds an error to rejected if the
// client may not create a topic, or if the controller does not respond or rejects the topic's name.
func (b *Broker) autoCreate(c *call, topics []kmsg.MetadataRequestTopic, rejected map[string]error) {
	img := b.ctl.Image()
	cmd := &clusterv1.CreateTopics{}
	seen := map[string]struct{}{}
	for _, rt := range topics {
		name := orEmpty(rt.Topic)
		if rt.TopicID != (metadata.ID{}) || rejected[name] != nil || img.TopicByName(name) != nil || twice(seen, name) {
			continue
		}
		if err := c.session.authorizeCreation(name); err != nil {
			rejected[name] = err
			continue
		}
		if !validTopicName(name) {
			continue
		}
		if b.opts.DelaysCreation != nil && b.opts.DelaysCreation(img, name) {
			rejected[name] = errNotCreatedYet // clients keep retrying, unlike for an unknown topic
			continue
		}
		if img.IsInternalTopic(name) {
			if t := b.newInternalTopic(name); t != nil {
				cmd.Topics = append(cmd.Topics, t)
			}
			continue
		}
		cmd.Topics = append(cmd.Topics, &clusterv1.CreateTopics_Topic{
			Name: name, NumPartitions: b.settings.NumPartitions, ReplicationFactor: replicationFactor(img, b.settings.DefaultReplicationFactor),
		})
	}
	if len(cmd.Topics) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, autoCreateTimeout)
	defer cancel()
	c.repeats = true
	response, err := c.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: cmd}})
	if err != nil {
		b.warnLimited("cannot auto-create topics", "topics", len(cmd.Topics), "version", c.version, "error", err)
		for _, t := range cmd.Topics {
			rejected[t.Name] = errNotCreatedYet
		}
		return
	}
	for _, t := range response.GetCreateTopics().GetTopics() {
		switch c := int16(t.GetCode()); c {
		case codeNone, codeTopicAlreadyExists:
		case codeInvalidTopic:
			rejected[t.GetName()] = &metadata.Error{Code: c, Message: t.GetMessage()}
		default:
			// As in Kafka, the client only learns that the topic does not exist. The creation may succeed soon,
			// and many clients treat other errors as fatal.
			b.warnLimited("cannot auto-create topic", "topic", t.GetName(), "error", t.GetMessage())
		}
	}
}
