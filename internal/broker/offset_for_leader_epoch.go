package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// OffsetForLeaderEpoch (23), versions 2 to 4: the end offset of a leader epoch, with which a consumer detects
// that the records it has read were truncated (KIP-320).
//   - 2: the client's current leader epoch.
//   - 3: the replica id, which is -2 for a consumer.
//   - 4: flexible.
//
// The response has the largest epoch that is not above the requested one, and its end offset. If the records of
// the requested epoch were deleted, it has that epoch and the log start offset. If the epoch is newer than the
// leader's, both values are -1.
//
// The current epoch ends at the log end offset, not at the high watermark. After an election the high watermark
// may be below a consumer's position, and the consumer would conclude that its records were truncated.
func (b *Broker) offsetForLeaderEpoch(c *call, req *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	all := c.session.allowed(acl.ClusterAction, acl.Cluster, acl.ClusterName)
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		var rejected error
		if !all {
			rejected = c.session.authorize(acl.Describe, acl.Topic, t.Topic)
		}
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition = p.Partition
			err := rejected
			if err == nil {
				rp.LeaderEpoch, rp.EndOffset, err = b.epochEnd(t.Topic, &p)
			}
			if err != nil {
				rp.ErrorCode, rp.LeaderEpoch, rp.EndOffset = code(err), -1, -1
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

func (b *Broker) epochEnd(topic string, q *kmsg.OffsetForLeaderEpochRequestTopicPartition) (epoch int32, end int64, err error) {
	p, err := b.opts.Replicas.ByName([]byte(topic), q.Partition)
	if err != nil {
		return -1, -1, err
	}
	return p.EpochEnd(q.CurrentLeaderEpoch, q.LeaderEpoch)
}
