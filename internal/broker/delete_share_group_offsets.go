package broker

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DeleteShareGroupOffsets (key 92), version 0, at the group's coordinator: deletes the delivery state of an empty share
// group for whole topics. A topic without such state is UNKNOWN_TOPIC_OR_PARTITION.
func (b *Broker) deleteShareGroupOffsets(c *call, req *kmsg.DeleteShareGroupOffsetsRequest, r *reply) {
	resp, s := kmsg.NewPtrDeleteShareGroupOffsetsResponse(), c.session
	respond := func(err error) {
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage, resp.Topics = code(err), message(err), nil
		}
		r.send(resp)
	}
	if err := s.authorizeGroupOfType(group.Share, acl.Delete, req.GroupID); err != nil {
		respond(err)
		return
	}
	img, onFound := b.ctl.Image(), map[consumer.TopicID]func(error){}
	names := distinct(convert(req.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) string { return t.Topic }))
	for i, name := range names {
		denied := s.authorize(acl.Read, acl.Topic, name)
		err := cmp.Or[error](denied, metadata.Errorf(codeUnknownTopicOrPartition, "the group has no offsets for the topic"))
		resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: name, ErrorCode: code(err), ErrorMessage: message(err)})
		if t := img.TopicByName(name); t != nil && denied == nil {
			note := s.auditCallback(change{
				action: "delete share offsets", name: req.GroupID, op: acl.Delete, on: acl.Group, own: true, more: []string{"topic", name},
			})
			onFound[t.ID] = func(err error) {
				note(err)
				resp.Topics[i] = kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: name, TopicID: t.ID}
			}
		}
	}
	b.opts.Groups.SubmitWrite(req.GroupID, func(m *group.Machine, now coordinator.Now) coordinator.Result {
		return m.DeleteShareOffsets(now, req.GroupID, consumer.SortedIDs(onFound), func(found []consumer.TopicID, err error) {
			for _, id := range found {
				onFound[id](err)
			}
			respond(err)
		})
	}, respond)
}
