package broker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeTopicPartitions (key 75), version 0, at any broker: topics with their partitions, sorted by name and
// paginated. An empty topic list selects all topics. The client sends NextCursor back as Cursor to get the next
// page.
//
// The eligible leader replicas (KIP-966) have left the ISR but have all committed records, so one of them may
// become leader when the ISR is empty. As in Kafka, a partition without a leader has LeaderID -1 and no error.
func (b *Broker) describeTopicPartitions(c *call, req *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	img := b.ctl.Image()
	names := topicsFrom(img, req)
	if names == nil {
		return describeTopicPartitionsRejected(req)
	}
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	v := metadataView{img: img, session: c.session, listener: c.listener(), version: 13}
	left := min(max(int(req.ResponsePartitionLimit), 1), b.settings.DescribedPartitions)
	all := len(req.Topics) == 0
	for _, name := range names {
		if all && !v.session.allowed(acl.Describe, acl.Topic, name) {
			continue
		}
		if left == 0 {
			resp.NextCursor = cursorAt(name, 0)
			break
		}
		if !all {
			if err := v.session.authorize(acl.Describe, acl.Topic, name); err != nil {
				hidden := kmsg.NewDescribeTopicPartitionsResponseTopic()
				hidden.Topic, hidden.ErrorCode = &name, code(err)
				resp.Topics = append(resp.Topics, hidden)
				continue
			}
		}
		t := img.TopicByName(name)
		if t == nil {
			resp.Topics = append(resp.Topics, v.unknownTopic(name))
			continue
		}
		first := 0
		if req.Cursor != nil && req.Cursor.Topic == name {
			first = min(int(req.Cursor.Partition), len(t.Partitions))
		}
		page := t.Partitions[first:min(first+left, len(t.Partitions))]
		resp.Topics = append(resp.Topics, v.describedTopic(t, page))
		left -= len(page)
		if next := first + len(page); next < len(t.Partitions) {
			resp.NextCursor = cursorAt(name, next)
			break
		}
	}
	return resp
}

// topicsFrom returns the requested topic names from the cursor on, sorted and without duplicates. It returns
// nil if the cursor is invalid.
func topicsFrom(img *metadata.Image, req *kmsg.DescribeTopicPartitionsRequest) (names []string) {
	names = []string{}
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	if len(req.Topics) == 0 {
		for t := range img.Topics() {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	c := req.Cursor
	if c == nil {
		return names
	}
	at, found := slices.BinarySearch(names, c.Topic)
	if c.Partition < 0 || !found && len(req.Topics) > 0 {
		return nil
	}
	return names[at:] // if the cursor's topic was deleted, start with the next topic
}

func cursorAt(topic string, partition int) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, int32(partition)
	return &c
}

func (v *metadataView) unknownTopic(name string) kmsg.DescribeTopicPartitionsResponseTopic {
	t := kmsg.NewDescribeTopicPartitionsResponseTopic()
	t.Topic, t.IsInternal, t.ErrorCode, t.AuthorizedOperations = &name, v.img.IsInternalTopic(name), codeUnknownTopicOrPartition, v.session.operations(acl.Topic, name)
	if !validTopicName(name) {
		t.ErrorCode = codeInvalidTopic
	}
	return t
}

func (v *metadataView) describedTopic(t *metadata.Topic, page []*metadata.Partition) kmsg.DescribeTopicPartitionsResponseTopic {
	dt := kmsg.NewDescribeTopicPartitionsResponseTopic()
	dt.Topic, dt.TopicID, dt.IsInternal, dt.AuthorizedOperations = &t.Name, t.ID, v.img.IsInternalTopic(t.Name), v.session.operations(acl.Topic, t.Name)
	for _, p := range page {
		mp := v.partition(p)
		dp := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		dp.Partition, dp.LeaderID, dp.LeaderEpoch = p.Index, mp.Leader, p.LeaderEpoch
		dp.Replicas, dp.ISR, dp.OfflineReplicas = mp.Replicas, mp.ISR, mp.OfflineReplicas
		dp.EligibleLeaderReplicas, dp.LastKnownELR = append([]int32{}, p.ELR...), append([]int32{}, p.LastKnownELR...)
		dt.Partitions = append(dt.Partitions, dp)
	}
	return dt
}

// describeTopicPartitionsRejected returns the response to an invalid cursor: one with a negative partition, or
// with a topic that the request does not list.
func describeTopicPartitionsRejected(req *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	for _, t := range req.Topics {
		rt := kmsg.NewDescribeTopicPartitionsResponseTopic()
		rt.Topic, rt.ErrorCode = kmsg.StringPtr(t.Topic), codeInvalidRequest
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
