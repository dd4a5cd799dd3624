package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// DeleteTopics (key 20), versions 1 to 6, at any broker, which forwards it to the controller. A success is
// reported once this broker's own metadata no longer has the topic.
//   - 1: throttle time.
//   - 2: unchanged.
//   - 3: TOPIC_DELETION_DISABLED instead of INVALID_REQUEST if delete.topic.enable is false (KIP-322).
//   - 4: flexible.
//   - 5: an error message; THROTTLING_QUOTA_EXCEEDED (KIP-599).
//   - 6: topic ids (KIP-516).
func (b *Broker) deleteTopics(c *call, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	if c.version < 6 {
		for _, name := range req.TopicNames {
			t := kmsg.NewDeleteTopicsRequestTopic()
			t.Topic = &name
			req.Topics = append(req.Topics, t)
		}
	}
	if !b.settings.DeleteTopics {
		return deleteRejected(req, deletionCode(c.version, codeTopicDeletionDisabled), "topic deletion is disabled (delete.topic.enable=false)")
	}
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	cmd := &clusterv1.DeleteTopics{}
	resp := kmsg.NewPtrDeleteTopicsResponse()
	img, all := b.ctl.Image(), c.session.allowed(acl.Delete, acl.Cluster, acl.ClusterName)
	for i := range req.Topics {
		if !all {
			if rejected := c.session.deniedDeletion(img, &req.Topics[i]); rejected != nil {
				resp.Topics = append(resp.Topics, *rejected)
				continue
			}
		}
		t := &clusterv1.DeleteTopics_Topic{Name: text(orEmpty(req.Topics[i].Topic))}
		if id := req.Topics[i].TopicID; id != (metadata.ID{}) {
			t.TopicId = id[:]
		}
		cmd.Topics = append(cmd.Topics, t)
	}
	if len(cmd.Topics) == 0 {
		return resp
	}
	response, err := c.submit(ctx, &clusterv1.Command{StrictQuota: c.version >= 5, Kind: &clusterv1.Command_DeleteTopics{DeleteTopics: cmd}})
	if err != nil {
		return deleteRejected(req, deletionCode(c.version, submitCode(err)), err.Error())
	}
	for _, t := range response.GetDeleteTopics().GetTopics() {
		deleted := kmsg.NewDeleteTopicsResponseTopic()
		deleted.ErrorCode = int16(t.GetCode())
		copy(deleted.TopicID[:], t.GetTopicId())
		if t.GetName() != "" || c.version < 6 {
			deleted.Topic = kmsg.StringPtr(t.GetName())
		}
		if deleted.ErrorCode != codeNone {
			deleted.ErrorMessage = kmsg.StringPtr(t.GetMessage())
		}
		resp.Topics = append(resp.Topics, deleted)
	}
	return resp
}

// deniedDeletion returns the error result for a topic that the client may not delete, or nil if it may. A client
// without DESCRIBE permission learns neither the topic's name nor whether that name exists.
func (s *session) deniedDeletion(img *metadata.Image, rt *kmsg.DeleteTopicsRequestTopic) *kmsg.DeleteTopicsResponseTopic {
	kept := kmsg.NewDeleteTopicsResponseTopic()
	kept.Topic, kept.TopicID = rt.Topic, rt.TopicID
	name, byID := orEmpty(rt.Topic), rt.TopicID != metadata.ID{}
	if byID == (name != "") {
		kept.ErrorCode, kept.ErrorMessage = codeInvalidRequest, kmsg.StringPtr("specify either the topic name or the topic id")
		return &kept
	}
	t := img.TopicByName(name)
	if byID {
		if t = img.TopicByID(rt.TopicID); t == nil {
			kept.ErrorCode, kept.ErrorMessage = codeUnknownTopicID, kmsg.StringPtr("unknown topic id")
			return &kept
		}
	}
	if t != nil {
		name = t.Name
	}
	seen := s.allowed(acl.Describe, acl.Topic, name)
	if seen && t == nil {
		if s.allowed(acl.Delete, acl.Topic, name) {
			return nil // let the controller decide: its newer metadata may have the topic
		}
		kept.ErrorCode, kept.ErrorMessage = codeUnknownTopicOrPartition, kmsg.StringPtr("the topic does not exist")
		return &kept
	}
	err := s.authorize(acl.Delete, acl.Topic, name)
	if err == nil && !byID { // require DESCRIBE too, because the result reveals whether the name exists
		err = s.authorize(acl.Describe, acl.Topic, name)
	}
	if err == nil {
		return nil
	}
	kept.ErrorCode, kept.ErrorMessage = code(err), message(err)
	if seen {
		kept.Topic = &name
	}
	return &kept
}

func deleteRejected(req *kmsg.DeleteTopicsRequest, errorCode int16, why string) kmsg.Response {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, t := range req.Topics {
		rejected := kmsg.NewDeleteTopicsResponseTopic()
		rejected.Topic, rejected.TopicID, rejected.ErrorCode, rejected.ErrorMessage = t.Topic, t.TopicID, errorCode, &why
		resp.Topics = append(resp.Topics, rejected)
	}
	return resp
}

// deletionCode replaces an error code that a version of DeleteTopics does not have.
func deletionCode(version, code int16) int16 {
	if code == codeTopicDeletionDisabled && version < 3 {
		return codeInvalidRequest
	}
	return code
}
