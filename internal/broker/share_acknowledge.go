package broker

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/share/fetch"
	"github.com/chronik-stream/chronik/internal/wire"
)

// ShareAcknowledge (key 79), versions 1 and 2, at the partition leader: a member of a share group accepts, releases
// or rejects records, or closes its share session (KIP-932).
//
//   - 2: lock renewal (KIP-1222).
func (b *Broker) shareAcknowledge(c *call, req *kmsg.ShareAcknowledgeRequest, r *reply) {
	respond := func(result fetch.Response) { r.send(shareAcknowledgeResponse(r, result)) }
	q, err := b.shareRequest(c, req.GroupID, req.MemberID)
	if err != nil {
		respond(fetch.Response{Err: err})
		return
	}
	q.Epoch, q.Renewing = req.ShareSessionEpoch, req.IsRenewAck
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.Partitions = append(q.Partitions, sharePartitionRequest(t.TopicID, p.Partition, p.AcknowledgementBatches))
		}
	}
	b.opts.Shares.Serve(c.session.shareConn(), q, respond)
}

func shareAcknowledgeResponse(r *reply, result fetch.Response) kmsg.Response {
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	resp.ErrorCode, resp.ErrorMessage = code(result.Err), message(result.Err)
	resp.AcquisitionLockTimeoutMillis = int32(result.LockDuration.Milliseconds())
	var endpoints []wire.Endpoint
	for _, partitions := range shareTopics(result.Partitions) {
		topic := kmsg.ShareAcknowledgeResponseTopic{TopicID: partitions[0].Topic}
		for _, p := range partitions {
			out := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.Index, ErrorCode: code(p.AckErr), ErrorMessage: message(p.AckErr)}
			leader := r.shareLeader(p.PartitionID, &endpoints, out.ErrorCode)
			out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = leader.Node, leader.Epoch
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	for _, e := range endpoints {
		node := kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: e.Node, Host: e.Host, Port: e.Port}
		if e.Rack != "" {
			node.Rack = &e.Rack
		}
		resp.NodeEndpoints = append(resp.NodeEndpoints, node)
	}
	return resp
}

// shareRequest performs the checks that ShareFetch and ShareAcknowledge have in common.
func (b *Broker) shareRequest(c *call, groupID, member *string) (*fetch.Request, error) {
	if groupID == nil {
		return nil, fmt.Errorf("%w: the group id is null", errInvalidRequest)
	}
	if err := c.session.authorizeGroupOfType(group.Share, acl.Read, *groupID); err != nil {
		return nil, err
	}
	if member == nil {
		return nil, fmt.Errorf("%w: the member id is null", errInvalidRequest)
	}
	if err := group.CheckShareMemberID(*member); err != nil {
		return nil, err
	}
	return &fetch.Request{Group: *groupID, Member: *member, Authorize: c.session.authorizeShareTopic}, nil
}

func (s *session) authorizeShareTopic(id metadata.ID) error {
	t := s.broker.ctl.Image().TopicByID(id)
	if t == nil {
		return replica.ErrUnknownTopicID
	}
	return s.authorize(acl.Read, acl.Topic, t.Name)
}

func (s *session) shareConn() *fetch.Conn {
	if s.shares == nil {
		s.shares = &fetch.Conn{Expired: s.authExpired}
	}
	return s.shares
}

type (
	fetchAckBatch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch
	ackBatch      = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
)

func sharePartitionRequest[B fetchAckBatch | ackBatch](topic metadata.ID, index int32, batches []B) fetch.PartitionRequest {
	p := fetch.PartitionRequest{PartitionID: fetch.PartitionID{Topic: topic, Index: index}}
	for _, batch := range batches {
		b := ackBatch(batch)
		p.Acks = append(p.Acks, delivery.Ack{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
	}
	return p
}

// shareTopics groups results by topic.
func shareTopics(all []fetch.PartitionResponse) (topics [][]fetch.PartitionResponse) {
	slices.SortStableFunc(all, func(a, b fetch.PartitionResponse) int { return bytes.Compare(a.Topic[:], b.Topic[:]) })
	from := 0
	for i := range all {
		if i+1 == len(all) || all[i+1].Topic != all[i].Topic {
			topics, from = append(topics, all[from:i+1]), i+1
		}
	}
	return topics
}

// shareLeader returns a partition's leader and adds its endpoint, if one of the codes redirects the client.
func (r *reply) shareLeader(id fetch.PartitionID, endpoints *[]wire.Endpoint, codes ...int16) wire.LeaderHint {
	if !slices.Contains(codes, codeNotLeaderOrFollower) && !slices.Contains(codes, codeFencedLeaderEpoch) {
		return wire.NoLeaderHint
	}
	leader := r.broker.leaderHint(nil, id.Topic, true, id.Index)
	*endpoints = r.broker.addEndpoint(*endpoints, leader.Node, r.slot.Client().Endpoint().Name)
	return leader
}
