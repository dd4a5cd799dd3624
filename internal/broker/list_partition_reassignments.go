package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// ListPartitionReassignments (46), version 0, at any broker (KIP-455): the partitions that are being
// reassigned. Other partitions, including unknown ones, are omitted. A null topic list selects all topics.
func (b *Broker) listPartitionReassignments(c *call, req *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	resp := kmsg.NewPtrListPartitionReassignmentsResponse()
	if err := c.session.authorizeCluster(acl.Describe); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		for _, t := range req.Topics { // as in Kafka, the error response echoes the requested partitions
			rt := kmsg.NewListPartitionReassignmentsResponseTopic()
			rt.Topic = t.Topic
			for _, index := range t.Partitions {
				rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
				rp.Partition = index
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp
	}
	if _, found := wire.Tag(&req.UnknownTags, wire.TagBalanceStatus); found {
		err := b.balanceStatus(c, req.TimeoutMillis, &resp.UnknownTags)
		resp.ErrorCode, resp.ErrorMessage = submitCode(err), message(err)
		return resp
	}
	img := b.ctl.Image()
	if req.Topics == nil {
		for t := range img.Topics() {
			listReassigned(resp, t, t.Partitions)
		}
		return resp
	}
	for _, rt := range req.Topics {
		t := img.TopicByName(rt.Topic)
		if t == nil {
			continue
		}
		var partitions []*metadata.Partition
		for _, index := range rt.Partitions {
			if p := img.Partition(t.ID, index); p != nil {
				partitions = append(partitions, p)
			}
		}
		listReassigned(resp, t, partitions)
	}
	return resp
}

// listReassigned adds those partitions of a topic that are being reassigned.
func listReassigned(resp *kmsg.ListPartitionReassignmentsResponse, t *metadata.Topic, partitions []*metadata.Partition) {
	rt := kmsg.NewListPartitionReassignmentsResponseTopic()
	rt.Topic = t.Name
	for _, p := range partitions {
		if len(p.Adding)+len(p.Removing) == 0 {
			continue
		}
		rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		rp.Partition, rp.Replicas = p.Index, p.Replicas
		rp.AddingReplicas, rp.RemovingReplicas = slices.Sorted(slices.Values(p.Adding)), slices.Sorted(slices.Values(p.Removing)) // sorted, as in Kafka
		rt.Partitions = append(rt.Partitions, rp)
	}
	if len(rt.Partitions) > 0 {
		resp.Topics = append(resp.Topics, rt)
	}
}
