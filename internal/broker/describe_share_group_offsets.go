package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/wire"
)

// shareSummaryTimeout is how long one DescribeShareGroupOffsets waits for the coordinators of the share state.
const shareSummaryTimeout = 10 * time.Second

// DescribeShareGroupOffsets (key 90), versions 0 and 1, at the groups' coordinator: the start offsets of share
// groups, for the given partitions or for all that have state. The offset is -1 if the group has not read the
// partition, or if the group or the partition does not exist. A partition whose state is unavailable gets an
// error code, whereas Kafka reports only offset -1.
//
//   - 1: the lag (KIP-1226).
func (b *Broker) describeShareGroupOffsets(c *call, req *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	defer c.awaited(time.Now())
	ctx, cancel := context.WithTimeout(c.ctx, shareSummaryTimeout)
	defer cancel()
	resp, img, seen := kmsg.NewPtrDescribeShareGroupOffsetsResponse(), b.ctl.Image(), map[string]bool{}
	var query shareOffsetsQuery
	for _, rg := range req.Groups {
		if seen[rg.GroupID] {
			continue // describe each group once, or a small request could cause a huge response
		}
		seen[rg.GroupID] = true
		err := c.session.authorizeGroupOfType(group.Share, acl.Describe, rg.GroupID)
		if err == nil && rg.Topics == nil {
			rg.Topics, err = c.session.sharedTopics(img, rg.GroupID)
		}
		g := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: rg.GroupID, ErrorCode: code(err), ErrorMessage: message(err)}
		if err == nil {
			for _, rt := range rg.Topics {
				g.Topics = append(g.Topics, query.add(img, rg.GroupID, rt, c.session.authorize(acl.Describe, acl.Topic, rt.Topic)))
			}
		}
		resp.Groups = append(resp.Groups, g)
	}
	list := b.opts.ShareLag.Read(ctx, img, query.keys)
	if slices.ContainsFunc(req.Groups, requestsWaits) {
		b.opts.ShareLag.AddWaits(ctx, img, query.keys, list)
	}
	now := b.opts.Clock.NowMillis()
	for i, progress := range list {
		p := query.partitions[i]
		p.StartOffset, p.LeaderEpoch, p.Lag = progress.StartOffset, progress.LeaderEpoch, progress.Lag
		p.ErrorCode, p.ErrorMessage = code(progress.Err), message(progress.Err)
		if w := progress.Waits; w != nil {
			waits := wire.QueueWaits{Records: w.Records, NextDue: now + w.Next.Milliseconds(), LastDue: now + w.Last.Milliseconds(), Full: w.Full}
			p.UnknownTags.Set(wire.TagQueueWaits, waits.Encode())
		}
	}
	return resp
}

func requestsWaits(g kmsg.DescribeShareGroupOffsetsRequestGroup) bool {
	_, found := wire.Tag(&g.UnknownTags, wire.TagQueueWaits)
	return found
}

// shareOffsetsQuery has the share partitions to look up, and their places in the response.
type shareOffsetsQuery struct {
	keys       []sharestate.Key
	partitions []*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
}

// add returns a topic's response with every offset still -1. If the topic exists and denied is nil, it adds the
// partitions to the query, so that the caller can fill in their offsets.
func (q *shareOffsetsQuery) add(
	img *metadata.Image, groupID string, rt kmsg.DescribeShareGroupOffsetsRequestGroupTopic, denied error,
) kmsg.DescribeShareGroupOffsetsResponseGroupTopic {
	topic := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: rt.Topic}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(rt.Partitions))) {
		topic.Partitions = append(topic.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{
			Partition: p, StartOffset: -1, Lag: -1, ErrorCode: code(denied), ErrorMessage: message(denied),
		})
	}
	if t := img.TopicByName(rt.Topic); t != nil && denied == nil {
		topic.TopicID = t.ID
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			q.keys, q.partitions = append(q.keys, sharestate.Key{Group: groupID, Topic: t.ID, Partition: p.Partition}), append(q.partitions, p)
		}
	}
	return topic
}

// sharedTopics returns the partitions for which a group has share state, in the topics that the client may describe.
func (s *session) sharedTopics(img *metadata.Image, groupID string) (topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic, _ error) {
	var shared consumer.Set
	done := make(chan error, 1) // the group coordinator always calls one of the two callbacks
	s.broker.opts.Groups.Submit(groupID, func(m *group.Machine, _ coordinator.Now) coordinator.Result {
		return m.SharePartitions(groupID, func(set consumer.Set, err error) {
			shared = set
			done <- err
		})
	}, func(err error) { done <- err })
	if err := <-done; err != nil && !errors.Is(err, group.ErrGroupNotFound) {
		return nil, err
	}
	for _, t := range describedAssignment(img, shared).TopicPartitions {
		if s.allowed(acl.Describe, acl.Topic, t.Topic) {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
	}
	slices.SortFunc(topics, func(a, b kmsg.DescribeShareGroupOffsetsRequestGroupTopic) int { return cmp.Compare(a.Topic, b.Topic) })
	return topics, nil
}
