package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// AlterShareGroupOffsets (key 91), version 0, at the group's coordinator: sets the start offsets of an empty share group,
// and discards the delivery state of those partitions. It creates the group if necessary. With offset -1,
// share.auto.offset.reset applies again.
func (b *Broker) alterShareGroupOffsets(c *call, req *kmsg.AlterShareGroupOffsetsRequest) kmsg.Response {
	defer c.awaited(time.Now())
	resp, s := kmsg.NewPtrAlterShareGroupOffsetsResponse(), c.session
	respond := func(err error) kmsg.Response {
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage, resp.Topics = code(err), message(err), nil
		}
		return resp
	}
	if err := s.authorizeGroupOfType(group.Share, acl.Read, req.GroupID); err != nil {
		return respond(err)
	}
	img, offsets := b.ctl.Image(), group.StartOffsets{}
	for _, rt := range req.Topics {
		resp.Topics = append(resp.Topics, s.addStartOffsets(img, rt, offsets))
	}
	var notes []func(error)
	for _, id := range consumer.SortedIDs(offsets) {
		notes = append(notes, s.auditCallback(change{
			action: "reset share offsets", name: req.GroupID, op: acl.Read, on: acl.Group, own: true, more: []string{"topic", img.TopicByID(id).Name},
		}))
	}
	reset := func(m *group.Machine, now coordinator.Now, done func(struct{}, error)) coordinator.Result {
		res := m.ResetShare(now, req.GroupID, offsets, func(err error) {
			for _, note := range notes {
				note(err)
			}
			done(struct{}{}, err)
		})
		if len(res.Records) == 0 {
			notes = nil // the group wrote no records, so there is no change to audit
		}
		return res
	}
	return respond(b.opts.Groups.KeepReset(c.ctx, req.GroupID, offsets, func() error {
		_, err := binding.Await(c.ctx, b.opts.Groups.SubmitWrite, req.GroupID, reset)
		return err
	}))
}

// addStartOffsets adds the valid offsets of a topic to offsets, and returns the topic's response.
func (s *session) addStartOffsets(
	img *metadata.Image, rt kmsg.AlterShareGroupOffsetsRequestTopic, offsets group.StartOffsets,
) kmsg.AlterShareGroupOffsetsResponseTopic {
	topic := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: rt.Topic}
	t, denied := img.TopicByName(rt.Topic), s.authorize(acl.Read, acl.Topic, rt.Topic)
	if t != nil && denied == nil {
		topic.TopicID = t.ID
	}
	for _, rp := range rt.Partitions {
		err := denied
		switch {
		case err != nil:
		case t == nil || rp.Partition < 0 || int(rp.Partition) >= len(t.Partitions):
			err = metadata.Errorf(codeUnknownTopicOrPartition, "the partition does not exist")
		case rp.StartOffset < -1:
			err = metadata.Errorf(codeInvalidRequest, "the start offset must be at least -1")
		case rp.StartOffset > 0 && t.Partitions[rp.Partition].Leader == metadata.NoLeader &&
			sharestate.NeedsEpochs(img, sharestate.Key{Topic: t.ID, Partition: rp.Partition}):
			err = metadata.Errorf(codeLeaderNotAvailable,
				"the partition has no leader, and its replicas may have different records at the offset; retry after the election")
		case offsets[t.ID] == nil:
			offsets[t.ID] = map[int32]int64{rp.Partition: rp.StartOffset}
		default:
			offsets[t.ID][rp.Partition] = rp.StartOffset
		}
		topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{
			Partition: rp.Partition, ErrorCode: code(err), ErrorMessage: message(err),
		})
	}
	return topic
}
