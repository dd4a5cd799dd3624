package broker

import (
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// OffsetDelete (key 47), version 0, at the group's coordinator: deletes committed offsets of a group (KIP-496).
// A missing offset is not an error. If members of the group are subscribed to the topic, the result is
// GROUP_SUBSCRIBED_TO_TOPIC. A group whose members are not consumers gets NON_EMPTY_GROUP.
func (b *Broker) offsetDelete(c *call, req *kmsg.OffsetDeleteRequest, r *reply) {
	if err := c.session.authorize(acl.Delete, acl.Group, req.Group); err != nil {
		resp := kmsg.NewPtrOffsetDeleteResponse()
		resp.ErrorCode = code(err)
		r.send(resp)
		return
	}
	img := b.ctl.Image()
	resp := kmsg.NewPtrOffsetDeleteResponse()
	var partitions []group.TopicPartition
	var at [][2]int // for each of partitions, the topic and partition indexes of its result in resp
	for i, rt := range req.Topics {
		topic := kmsg.NewOffsetDeleteResponseTopic()
		topic.Topic = rt.Topic
		known, rejected := img.TopicByName(rt.Topic), c.session.authorize(acl.Read, acl.Topic, rt.Topic)
		for j, rp := range rt.Partitions {
			part := kmsg.NewOffsetDeleteResponseTopicPartition()
			part.Partition = rp.Partition
			switch {
			case rejected != nil:
				part.ErrorCode = code(rejected)
			case known == nil || rp.Partition < 0 || int(rp.Partition) >= len(known.Partitions):
				part.ErrorCode = codeUnknownTopicOrPartition
			default:
				at = append(at, [2]int{i, j})
				partitions = append(partitions, group.TopicPartition{Topic: rt.Topic, Partition: rp.Partition})
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	notes := make([]func(error), len(partitions))
	for k, p := range partitions {
		notes[k] = c.session.auditCallback(change{
			action: "delete offset", name: req.Group, op: acl.Delete, on: acl.Group, own: true,
			more: []string{"topic", p.Topic, "partition", strconv.Itoa(int(p.Partition))},
		})
	}
	response := func(a group.CommitAnswer) {
		for k, found := range a.Found {
			if found {
				notes[k](a.Err)
			}
		}
		if errors.Is(a.Err, coordinator.ErrTooLarge) {
			a.Err = errCommitTooLarge
		}
		resp.ErrorCode = code(a.Err)
		if a.Err != nil {
			resp.Topics = nil
		}
		for k, err := range a.Errs {
			resp.Topics[at[k][0]].Partitions[at[k][1]].ErrorCode = code(err)
		}
		r.send(resp)
	}
	b.opts.Groups.SubmitWrite(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result {
			return m.DeleteOffsets(now, req.Group, partitions, response)
		},
		func(err error) { response(group.CommitAnswer{Err: err}) })
}
