package broker

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// These heartbeat response values are constants, because Kafka 4.4 has no public properties for them.
const (
	taskOffsetIntervalMillis = 60_000
	acceptableRecoveryLag    = 10_000
)

// StreamsGroupHeartbeat (key 88), versions 0 and 1, at the group's coordinator: a stream thread joins with its
// topology, reports its tasks, receives its assignment, or leaves (KIP-1071).
//
//   - 1: the response can request the topology description (KIP-1331).
func (b *Broker) streamsGroupHeartbeat(c *call, req *kmsg.StreamsGroupHeartbeatRequest, r *reply) {
	client := c.detach()
	response := func(a group.StreamsAnswer) {
		r.send(streamsResponse(req, a))
		if len(a.Create) > 0 {
			b.startTopicCreation(client, req.Group, a.Create)
		}
	}
	fail := func(err error) { response(group.StreamsAnswer{Err: err}) }
	beat, err := streamsRequest(client, req)
	if err != nil {
		fail(err)
		return
	}
	b.opts.Groups.Submit(req.Group, func(m *group.Machine, now coordinator.Now) coordinator.Result {
		return m.StreamsHeartbeat(now, beat, response)
	}, fail)
}

// streamsRequest authorizes, translates and validates a request.
func streamsRequest(c *call, req *kmsg.StreamsGroupHeartbeatRequest) (beat group.StreamsRequest, err error) {
	if err := c.session.authorizeGroupOfType(group.Streams, acl.Read, req.Group); err != nil {
		return beat, err
	}
	beat = group.StreamsRequest{
		Sender: group.Sender{
			Group: req.Group, MemberID: req.MemberID, Epoch: req.MemberEpoch, InstanceID: req.InstanceID, Rack: req.RackID,
			RebalanceTimeout: millis(req.RebalanceTimeoutMillis), Client: c.groupClient(),
		},
		Process: req.ProcessID, DirectoryEpoch: req.EndpointInformationEpoch, Shutdown: req.ShutdownApplication,
		CanDescribe: c.version >= 1, Authorize: c.session.authorizeDescribeTopics,
		Offsets: group.TaskOffsets{Restored: convert(req.TaskOffsets, taskOffset), End: convert(req.TaskEndOffsets, taskOffset)},
		Tags: convert(req.ClientTags, func(t kmsg.StreamsGroupHeartbeatRequestClientTag) streams.KeyValue {
			return streams.KeyValue{Key: t.Key, Value: t.Value}
		}),
	}
	if e := req.UserEndpoint; e != nil {
		beat.Endpoint = &streams.Endpoint{Host: e.Host, Port: e.Port}
	}
	if req.Topology != nil {
		if beat.Topology, err = c.session.streamsTopology(req.Topology); err != nil {
			return beat, err
		}
	}
	if beat.Owned, err = ownedTasks(req); err != nil {
		return beat, err
	}
	return beat, beat.Validate()
}

// convert translates each element of a list. A null list remains nil, and an empty one remains empty.
func convert[From, To any](list []From, f func(From) To) []To {
	if list == nil {
		return nil
	}
	out := make([]To, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

func taskOffset(o kmsg.TaskOffset) streams.TaskOffset {
	return streams.TaskOffset{Task: streams.Task{Subtopology: o.SubtopologyID, Partition: o.Partition}, Offset: o.Offset}
}

// ownedTasks returns the tasks that a request reports, or nil. A warm-up task is treated as a standby task.
func ownedTasks(req *kmsg.StreamsGroupHeartbeatRequest) (owned streams.Set, err error) {
	if req.ActiveTasks != nil {
		owned = streams.Set{}
	}
	for i, list := range [][]kmsg.TaskIDs{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks} {
		if (list == nil) != (owned == nil) {
			return nil, fmt.Errorf("%w: active, standby and warm-up tasks must be sent together", group.ErrInvalidRequest)
		}
		for _, t := range list {
			role := streams.Role{Subtopology: t.SubtopologyID, Standby: i > 0}
			owned[role] = append(owned[role], t.Partitions...)
		}
	}
	return membership.Normalize(owned), nil
}

func streamsResponse(req *kmsg.StreamsGroupHeartbeatRequest, a group.StreamsAnswer) kmsg.Response {
	resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // null would mean unchanged
	if a.Err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(a.Err), message(a.Err)
		return resp
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = req.MemberID, a.Epoch, int32(a.Interval.Milliseconds())
	resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag = taskOffsetIntervalMillis, acceptableRecoveryLag
	resp.TopologyDescriptionRequired, resp.EndpointInformationEpoch = a.WantsDescription, req.EndpointInformationEpoch
	for _, s := range a.Statuses {
		resp.Status = append(resp.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(s.Code), StatusDetail: s.Detail})
	}
	if a.Assignment != nil {
		tasks := streamsAssignment(a.Assignment)
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = tasks.ActiveTasks, tasks.StandbyTasks, tasks.WarmupTasks
	}
	if d := a.Directory; d != nil {
		resp.EndpointInformationEpoch, resp.PartitionsByUserEndpoint = d.Epoch, endpointPartitions(d)
	}
	return resp
}

// streamsAssignment converts a set of tasks to the active, standby and warm-up lists of a response. No list is
// null, and the warm-up list is always empty.
func streamsAssignment(set streams.Set) kmsg.StreamsAssignment {
	ids := func(tasks streams.Tasks) []kmsg.TaskIDs {
		list := []kmsg.TaskIDs{}
		for id, partitions := range tasks.BySubtopology() {
			list = append(list, kmsg.TaskIDs{SubtopologyID: id, Partitions: partitions})
		}
		return list
	}
	a := streams.AssignmentOf(set)
	return kmsg.StreamsAssignment{ActiveTasks: ids(a.Active), StandbyTasks: ids(a.Standby), WarmupTasks: ids(nil)}
}

func endpointPartitions(d *streams.Directory) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	type (
		active  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
		standby = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
	)
	list := make([]kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint, len(d.Entries))
	for i, e := range d.Entries {
		list[i].UserEndpoint = kmsg.Endpoint{Host: e.Endpoint.Host, Port: e.Endpoint.Port}
		for _, t := range e.Active {
			list[i].ActivePartitions = append(list[i].ActivePartitions, active{Topic: t.Topic, Partitions: t.Partitions})
		}
		for _, t := range e.Standby {
			list[i].StandbyPartitions = append(list[i].StandbyPartitions, standby{Topic: t.Topic, Partitions: t.Partitions})
		}
	}
	return list
}
