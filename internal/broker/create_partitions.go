package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// CreatePartitions (key 37), versions 0 to 3, at any broker, which forwards it to the controller. The partition
// count can only increase. A success is reported once this broker's own metadata has the new partitions.
//   - 1: unchanged.
//   - 2: flexible.
//   - 3: THROTTLING_QUOTA_EXCEEDED (KIP-599).
//
// Internal topics are rejected: the partition count determines which partition stores a group, so every group
// would lose its offsets.
func (b *Broker) createPartitions(c *call, req *kmsg.CreatePartitionsRequest) kmsg.Response {
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	cmd := &clusterv1.CreatePartitions{ValidateOnly: req.ValidateOnly}
	resp := kmsg.NewPtrCreatePartitionsResponse()
	for _, rt := range req.Topics {
		if err := c.session.authorize(acl.Alter, acl.Topic, rt.Topic); err != nil {
			resp.Topics = append(resp.Topics, createPartitionsResult(rt.Topic, code(err), err.Error()))
			continue
		}
		if b.ctl.Image().IsInternalTopic(rt.Topic) {
			resp.Topics = append(resp.Topics, createPartitionsResult(rt.Topic, codeInvalidRequest,
				"cannot change the partition count of "+rt.Topic+": its coordinators would no longer find their state"))
			continue
		}
		t := &clusterv1.CreatePartitions_Topic{Name: text(rt.Topic), Count: rt.Count}
		for _, a := range rt.Assignment {
			t.Assignments = append(t.Assignments, &clusterv1.ReplicaAssignment{BrokerIds: a.Replicas})
		}
		cmd.Topics = append(cmd.Topics, t)
	}
	if len(cmd.Topics) == 0 {
		return resp
	}
	response, err := c.submit(ctx, &clusterv1.Command{StrictQuota: c.version >= 3, Kind: &clusterv1.Command_CreatePartitions{CreatePartitions: cmd}})
	if err != nil {
		for _, t := range cmd.Topics {
			resp.Topics = append(resp.Topics, createPartitionsResult(t.Name, submitCode(err), err.Error()))
		}
		return resp
	}
	for _, t := range response.GetCreatePartitions().GetTopics() {
		resp.Topics = append(resp.Topics, createPartitionsResult(t.GetName(), int16(t.GetCode()), t.GetMessage()))
	}
	return resp
}

func createPartitionsResult(topic string, errorCode int16, why string) kmsg.CreatePartitionsResponseTopic {
	t := kmsg.NewCreatePartitionsResponseTopic()
	t.Topic, t.ErrorCode = topic, errorCode
	if errorCode != codeNone {
		t.ErrorMessage = &why
	}
	return t
}
