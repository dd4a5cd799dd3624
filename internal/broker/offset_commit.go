package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// OffsetCommit (key 8), versions 2 to 10, at the group's coordinator. Generation -1 without a member id commits
// for an empty group, as the admin client and consumers with manual assignment do.
//   - 2 to 4: a retention time for the offsets, or -1 for the broker's default.
//   - 3: throttle time.
//   - 4: unchanged.
//   - 5: the retention time is removed (KIP-211).
//   - 6: the leader epoch of the offset (KIP-320).
//   - 7: group.instance.id (KIP-345).
//   - 8: flexible.
//   - 9: member epochs; an unknown group gets GROUP_ID_NOT_FOUND instead of ILLEGAL_GENERATION (KIP-848).
//   - 10: topic ids.
func (b *Broker) offsetCommit(c *call, req *kmsg.OffsetCommitRequest, r *reply) {
	p := b.planCommit(c, req.Topics, c.version >= 10, c.session.authorize(acl.Read, acl.Group, req.Group))
	if len(p.offsets) == 0 {
		r.send(p.resp)
		return
	}
	version := c.version
	response := func(a group.CommitAnswer) {
		if errors.Is(a.Err, group.ErrGroupNotFound) && version < 9 {
			a.Err = group.ErrIllegalGeneration
		}
		r.send(p.responded(a))
	}
	commit := group.CommitRequest{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation,
		RetentionMillis: req.RetentionTimeMillis, Offsets: p.offsets, ClassicOnly: version < 9, FromJava: c.session.isJava(),
	}
	b.opts.Groups.SubmitWrite(req.Group,
		func(m *group.Machine, now coordinator.Now) coordinator.Result { return m.Commit(now, commit, response) },
		func(err error) { response(group.CommitAnswer{Err: err}) })
}

// commitPlan holds a checked commit request: the valid offsets to pass to the group coordinator, and a response
// that already has the errors of the rejected offsets.
type commitPlan struct {
	resp    *kmsg.OffsetCommitResponse
	offsets []group.Offset
	// positions holds, for each offset, the topic and partition indexes of its result in resp.
	positions [][2]int
}

// planCommit rejects the offsets of unknown topics or partitions, and those that the client may not commit. If
// rejectedGroup is set, it is the result for all offsets.
func (b *Broker) planCommit(c *call, topics []kmsg.OffsetCommitRequestTopic, byID bool, rejectedGroup error) *commitPlan {
	img := b.ctl.Image()
	p := &commitPlan{resp: kmsg.NewPtrOffsetCommitResponse()}
	for i, rt := range topics {
		topic := kmsg.NewOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = rt.Topic, rt.TopicID
		var known *metadata.Topic
		unknown := codeUnknownTopicOrPartition
		name := rt.Topic
		if byID {
			if known = img.TopicByID(rt.TopicID); known == nil {
				unknown = codeUnknownTopicID
			} else {
				name = known.Name
			}
		} else {
			known = img.TopicByName(rt.Topic)
		}
		rejected := rejectedGroup
		if rejected == nil && (known != nil || !byID) {
			rejected = c.session.authorize(acl.Read, acl.Topic, name)
		}
		for j, rp := range rt.Partitions {
			part := kmsg.NewOffsetCommitResponseTopicPartition()
			part.Partition = rp.Partition
			switch {
			case rejected != nil:
				part.ErrorCode = code(rejected)
			case known == nil || rp.Partition < 0 || int(rp.Partition) >= len(known.Partitions):
				part.ErrorCode = unknown
			default:
				p.positions = append(p.positions, [2]int{i, j})
				p.offsets = append(p.offsets, group.Offset{
					Topic: known.Name, TopicID: known.ID, Partition: rp.Partition,
					Offset: rp.Offset, LeaderEpoch: rp.LeaderEpoch, Metadata: orEmpty(rp.Metadata),
				})
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		p.resp.Topics = append(p.resp.Topics, topic)
	}
	return p
}

// responded fills in the group's results and returns the response.
func (p *commitPlan) responded(a group.CommitAnswer) kmsg.Response {
	for i, at := range p.positions {
		err := a.Err
		switch {
		case errors.Is(err, coordinator.ErrTooLarge):
			err = errCommitTooLarge
		case err == nil:
			err = a.Errs[i]
		}
		p.resp.Topics[at[0]].Partitions[at[1]].ErrorCode = code(err)
	}
	return p.resp
}

// errCommitTooLarge reports that the offsets of one request do not fit into one batch.
var errCommitTooLarge = errors.New("broker: the offset commit exceeds the batch size limit of the offsets topic; " +
	"commit fewer partitions per request")
