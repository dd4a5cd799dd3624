package broker

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

var errCompactOnly = errors.New("cannot delete records by offset from a topic with cleanup.policy=compact; set cleanup.policy=compact,delete first")

// DeleteRecords (key 21), versions 0 to 2, at the leader of each partition: advances the log start offset. The
// response has the new start offset, and is sent when that is durable and all live replicas have adopted it. If
// the request's timeout expires first, the result is REQUEST_TIMED_OUT.
//   - 0: offset -1 means the high watermark.
//   - 1: unchanged.
//   - 2: flexible.
//
// An offset at or below the start offset succeeds and changes nothing. An offset above the high watermark gets
// OFFSET_OUT_OF_RANGE, and a compact-only topic gets POLICY_VIOLATION. As in Kafka, a repeated partition gets
// one result, for its last offset.
func (b *Broker) deleteRecords(c *call, req *kmsg.DeleteRecordsRequest) kmsg.Response {
	resp := kmsg.NewPtrDeleteRecordsResponse()
	offsets := map[topicPartition]int64{} // the requested offset of each partition that has no result yet
	for _, t := range req.Topics {
		for _, q := range t.Partitions {
			offsets[topicPartition{t.Topic, q.Partition}] = q.Offset
		}
	}
	var deletions []replica.DeleteRecords
	var responses []*kmsg.DeleteRecordsResponseTopicPartition // parallel to deletions
	for _, t := range req.Topics {
		rt := kmsg.NewDeleteRecordsResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, make([]kmsg.DeleteRecordsResponseTopicPartition, 0, len(t.Partitions))
		rejected := c.session.authorize(acl.Delete, acl.Topic, t.Topic)
		for _, q := range t.Partitions {
			tp := topicPartition{t.Topic, q.Partition}
			offset, left := offsets[tp]
			if !left {
				continue
			}
			delete(offsets, tp)
			rt.Partitions = append(rt.Partitions, kmsg.NewDeleteRecordsResponseTopicPartition())
			r := &rt.Partitions[len(rt.Partitions)-1] // the pointer stays valid, because the slice is preallocated
			r.Partition, r.LowWatermark = q.Partition, -1
			if rejected != nil {
				r.ErrorCode = code(rejected)
				continue
			}
			p, err := b.deletable(t.Topic, q.Partition)
			if err != nil {
				r.ErrorCode = code(err)
				continue
			}
			deletions, responses = append(deletions, replica.DeleteRecords{Partition: p, Offset: offset}), append(responses, r)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	ctx, cancel := c.withTimeout(req.TimeoutMillis)
	defer cancel()
	began := time.Now()
	b.opts.Replicas.DeleteRecords(ctx, deletions)
	c.awaited(began)
	changed := map[string]bool{}
	for i := range deletions {
		if deletions[i].Deleted {
			changed[deletions[i].Partition.Topic] = true
		}
		if err := deletions[i].Err; err != nil {
			responses[i].ErrorCode = code(err)
			continue
		}
		responses[i].LowWatermark = deletions[i].LowWatermark
	}
	// Kafka Streams deletes records every 30 s, so the audit log counts identical entries instead of writing
	// each.
	for _, topic := range slices.Sorted(maps.Keys(changed)) {
		rule := c.session.rule(b.authorizer(), change{name: topic, op: acl.Delete, on: acl.Topic, own: true})
		b.opts.Audit.Repeated(c.session.who(), "delete records", topic, rule)
	}
	return resp
}

// deletable looks up a partition for DeleteRecords. It returns an error if this broker is not the leader, or if
// the topic is internal or compact-only.
func (b *Broker) deletable(topic string, index int32) (*replica.Partition, error) {
	p, err := b.opts.Replicas.ByName([]byte(topic), index)
	if err == nil && b.ctl.Image().IsInternalTopic(topic) {
		err = errInternal
	}
	if err == nil {
		err = p.CheckLeader(-1)
	}
	if err == nil && p.Config().Compacted() && !p.Config().Deleting() {
		err = errCompactOnly
	}
	return p, err
}
