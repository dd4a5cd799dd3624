package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// AlterPartitionReassignments (key 45), versions 0 and 1, at any broker, which forwards it to the controller
// (KIP-455): reassigns partitions to other replicas. The response is sent when the reassignments have started;
// ListPartitionReassignments shows those still in progress. A null replica list cancels a reassignment.
//   - 0: the replication factor may change.
//   - 1: the client chooses whether the replication factor may change (KIP-860).
func (b *Broker) alterPartitionReassignments(c *call, req *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	if err := c.session.authorizeCluster(acl.Alter); err != nil {
		resp.ErrorCode, resp.ErrorMessage, resp.Topics = submitCode(err), message(err), reassignmentResults(req, err)
		return resp
	}
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	if _, found := wire.Tag(&req.UnknownTags, wire.TagBalanceChange); found {
		err := b.changeBalance(ctx, c, &req.UnknownTags, &resp.UnknownTags)
		resp.ErrorCode, resp.ErrorMessage = submitCode(err), message(err)
		return resp
	}
	origin := clusterv1.AlterPartitionReassignments_ORIGIN_OPERATOR
	if _, placed := wire.Tag(&req.UnknownTags, wire.TagPlaced); placed {
		origin = clusterv1.AlterPartitionReassignments_ORIGIN_PLACEMENT
	}
	var all []place
	for i, t := range req.Topics {
		for j := range t.Partitions {
			all = append(all, place{i, j})
		}
	}
	resp.Topics = reassignmentResults(req, nil)
	result := func(at place) *kmsg.AlterPartitionAssignmentsResponseTopicPartition {
		return &resp.Topics[at.topic].Partitions[at.partition]
	}
	err := inParts(all, func(part []place) error {
		cmd := &clusterv1.AlterPartitionReassignments{KeepReplicationFactor: c.version >= 1 && !req.AllowReplicationFactorChange, Origin: origin}
		for i, at := range part {
			t := &req.Topics[at.topic]
			if i == 0 || part[i-1].topic != at.topic {
				cmd.Topics = append(cmd.Topics, &clusterv1.AlterPartitionReassignments_Topic{Name: text(t.Topic)})
			}
			ct, p := cmd.Topics[len(cmd.Topics)-1], &t.Partitions[at.partition]
			ct.Partitions = append(ct.Partitions, &clusterv1.AlterPartitionReassignments_Partition{
				Index: p.Partition, Replicas: p.Replicas, Cancel: p.Replicas == nil,
			})
		}
		response, err := c.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: cmd}})
		for _, t := range response.GetAlterPartitionReassignments().GetTopics() {
			for _, p := range t.GetPartitions() {
				if rp := result(part[0]); p.GetCode() != int32(codeNone) {
					rp.ErrorCode, rp.ErrorMessage = int16(p.GetCode()), &p.Message
				}
				part = part[1:]
			}
		}
		return err
	}, func(at place, err error) {
		rp := result(at)
		rp.ErrorCode, rp.ErrorMessage = submitCode(err), message(err)
	})
	resp.ErrorCode, resp.ErrorMessage = submitCode(err), message(err)
	return resp
}

// reassignmentResults gives all partitions of a request the same result.
func reassignmentResults(req *kmsg.AlterPartitionAssignmentsRequest, err error) (topics []kmsg.AlterPartitionAssignmentsResponseTopic) {
	for _, t := range req.Topics {
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			rp.Partition, rp.ErrorCode, rp.ErrorMessage = p.Partition, submitCode(err), message(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		topics = append(topics, rt)
	}
	return topics
}

// partitionsPerCommand bounds the partitions of one command, because all their changes must fit into one entry of
// the metadata log.
const partitionsPerCommand = 500

// place is the position of a partition in a request and in its response.
type place struct{ topic, partition int }

// inParts splits the partitions of a request over as many sequential commands as necessary. submit sends the
// command for one part and records its results.
//
// After a command fails, no more are sent, and fail is called for each remaining partition. inParts returns the
// error only if the first command failed, which fails the whole request. If a later command fails, the changes
// of the earlier commands remain in effect.
func inParts(all []place, submit func(part []place) error, fail func(at place, err error)) error {
	for done := 0; done < len(all); done += partitionsPerCommand {
		err := submit(all[done:min(done+partitionsPerCommand, len(all))])
		if err == nil {
			continue
		}
		for _, at := range all[done:] {
			fail(at, err)
		}
		if done == 0 {
			return err
		}
		break
	}
	return nil
}
