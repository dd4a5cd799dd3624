package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// CreateTopics (key 19), versions 2 to 7, at any broker, which forwards it to the controller. A success is
// reported once every live broker's metadata has the topic, or after a short timeout if some broker lags
// behind.
//   - 2: throttle time.
//   - 3: unchanged.
//   - 4: a partition count or replication factor of -1 selects the cluster's default (KIP-464). Like Kafka, the
//     broker accepts -1 in versions 2 and 3 too.
//   - 5: flexible; the response has the partition count, the replication factor and all settings (KIP-525).
//   - 6: THROTTLING_QUOTA_EXCEEDED (KIP-599).
//   - 7: topic ids in the response (KIP-516).
func (b *Broker) createTopics(c *call, req *kmsg.CreateTopicsRequest) kmsg.Response {
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	cmd := &clusterv1.CreateTopics{ValidateOnly: req.ValidateOnly}
	configs := map[string]map[string]string{}
	resp := kmsg.NewPtrCreateTopicsResponse()
	for i := range req.Topics {
		if err := c.session.authorizeCreation(req.Topics[i].Topic); err != nil {
			resp.Topics = append(resp.Topics, notCreated(req.Topics[i].Topic, err))
			continue
		}
		t, own := newTopic(&req.Topics[i])
		cmd.Topics = append(cmd.Topics, t)
		configs[t.Name] = own
	}
	if len(cmd.Topics) == 0 {
		return resp
	}
	response, err := c.submit(ctx, &clusterv1.Command{StrictQuota: c.version >= 6, Kind: &clusterv1.Command_CreateTopics{CreateTopics: cmd}})
	if err != nil {
		for _, t := range cmd.Topics {
			resp.Topics = append(resp.Topics, notCreated(t.Name, err))
		}
		return resp
	}
	for _, t := range response.GetCreateTopics().GetTopics() {
		created := b.createdTopic(t, configs[t.GetName()])
		if created.ErrorCode == codeNone && !c.session.allowed(acl.DescribeConfigs, acl.Topic, created.Topic) {
			created.ConfigErrorCode, created.NumPartitions, created.ReplicationFactor, created.Configs = codeTopicAuthorizationFailed, -1, -1, nil
		}
		resp.Topics = append(resp.Topics, created)
	}
	return resp
}

func notCreated(topic string, err error) kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic, t.ErrorCode, t.ErrorMessage = topic, submitCode(err), message(err)
	return t
}

// newTopic converts a topic of the request to the controller's format, and also returns its settings as a map.
// A setting with a null value means the default, so it is omitted.
func newTopic(rt *kmsg.CreateTopicsRequestTopic) (*clusterv1.CreateTopics_Topic, map[string]string) {
	t := &clusterv1.CreateTopics_Topic{
		Name: text(rt.Topic), NumPartitions: rt.NumPartitions, ReplicationFactor: int32(rt.ReplicationFactor),
	}
	for _, a := range rt.ReplicaAssignment {
		t.Assignments = append(t.Assignments, &clusterv1.ReplicaAssignment{Partition: a.Partition, BrokerIds: a.Replicas})
	}
	own := map[string]string{}
	for _, e := range rt.Configs {
		if e.Value != nil {
			t.Configs = append(t.Configs, &clusterv1.ConfigEntry{Name: text(e.Name), Value: text(*e.Value)})
			own[e.Name] = *e.Value
		}
	}
	return t, own
}

func (b *Broker) createdTopic(t *clusterv1.CreateTopicsAnswer_Topic, own map[string]string) kmsg.CreateTopicsResponseTopic {
	created := kmsg.NewCreateTopicsResponseTopic()
	created.Topic, created.ErrorCode = t.GetName(), int16(t.GetCode())
	created.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	if created.ErrorCode != codeNone {
		created.ErrorMessage = kmsg.StringPtr(t.GetMessage())
		return created
	}
	copy(created.TopicID[:], t.GetTopicId())
	created.NumPartitions, created.ReplicationFactor = t.GetNumPartitions(), int16(t.GetReplicationFactor())
	for _, e := range b.opts.Configs.DescribeTopic(own, int(created.ReplicationFactor)) {
		entry := kmsg.NewCreateTopicsResponseTopicConfig()
		entry.Name, entry.Value, entry.Source = e.Property.Name, orNull(e.Value, e.Null), int8(e.Source)
		entry.ReadOnly, entry.IsSensitive = e.ReadOnly, e.Property.Sensitive()
		created.Configs = append(created.Configs, entry)
	}
	return created
}
