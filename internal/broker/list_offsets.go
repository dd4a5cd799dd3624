package broker

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/wire"
)

// ListOffsets (2), versions 1 to 11: the offset for a timestamp in each partition.
//   - 2: isolation level.
//   - 4: leader epochs in the request and the response.
//   - 6: flexible.
//   - 7: timestamp -3, the record with the largest timestamp.
//   - 8: timestamp -4, the earliest local offset.
//   - 9: timestamp -5, the latest offset in tiered storage.
//   - 10: a timeout for tiered storage.
//   - 11: timestamp -6, the earliest offset that is waiting to be uploaded.
//
// Results are limited to what a consumer may read: timestamp -1 returns the high watermark, or the last stable
// offset for read_committed. Right after an election the result may be OFFSET_NOT_AVAILABLE (KIP-207), or
// LEADER_NOT_AVAILABLE before version 5.
//
// A special timestamp that the request's version does not support gets UNSUPPORTED_VERSION for its partition.
// As in Kafka, a repeated partition gets one result, INVALID_REQUEST.

const (
	latestTimestamp          = -1
	earliestTimestamp        = -2
	maxTimestamp             = -3
	earliestLocalTimestamp   = -4
	latestTieredTimestamp    = -5
	earliestPendingTimestamp = -6
)

// sinceVersion maps each special timestamp to the first version that supports it.
var sinceVersion = map[int64]int16{
	latestTimestamp: 0, earliestTimestamp: 0, maxTimestamp: 7,
	earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingTimestamp: 11,
}

func (b *Broker) listOffsets(c *call, req *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := kmsg.NewPtrListOffsetsResponse()
	opening, cancel := context.WithTimeout(c.ctx, openWait)
	defer cancel()
	searches := b.newSearches(c, req)
	times := map[topicPartition]int{} // how often a partition is listed; negative once it has a result
	for _, t := range req.Topics {
		for i := range t.Partitions {
			times[topicPartition{t.Topic, t.Partitions[i].Partition}]++
		}
	}
	for _, t := range req.Topics {
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = t.Topic
		rt.Partitions = slices.Grow(rt.Partitions, len(t.Partitions)) // preallocate, because searches keeps pointers to the elements
		rejected := c.session.authorize(acl.Describe, acl.Topic, t.Topic)
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if tp := (topicPartition{t.Topic, p.Partition}); times[tp] != 1 {
				if times[tp] > 0 {
					times[tp] = -1
					again := kmsg.NewListOffsetsResponseTopicPartition()
					again.Partition, again.ErrorCode = p.Partition, codeInvalidRequest
					rt.Partitions = append(rt.Partitions, again)
				}
				continue
			}
			if rejected != nil {
				rt.Partitions = append(rt.Partitions, noOffset(p.Partition, code(rejected)))
				continue
			}
			partition, errorCode := b.listedPartition(opening, c, t.Topic, p)
			rt.Partitions = append(rt.Partitions, noOffset(p.Partition, errorCode))
			if errorCode == codeNone {
				searches.start(partition, p, &rt.Partitions[len(rt.Partitions)-1])
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	searches.wait()
	if _, ok := wire.Tag(&req.UnknownTags, wire.TagStuckQueues); ok {
		b.addStuckQueues(c.session, resp)
	}
	return resp
}

// addStuckQueues adds a tagged field for the "cluster status" command. It lists the share partitions that
// cannot write to their dead-letter topic, if the client may describe their group and topic.
func (b *Broker) addStuckQueues(s *session, resp *kmsg.ListOffsetsResponse) {
	stuck := slices.DeleteFunc(b.opts.StuckQueues(), func(q wire.StuckQueue) bool {
		return !s.allowed(acl.Describe, acl.Group, q.Group) || !s.allowed(acl.Describe, acl.Topic, q.Topic)
	})
	encoded, _ := json.Marshal(stuck) // strings and integers always encode
	resp.UnknownTags.Set(wire.TagStuckQueues, encoded)
}

// noOffset returns a partition result with an error code and no offset.
func noOffset(partition int32, code int16) kmsg.ListOffsetsResponseTopicPartition {
	r := kmsg.NewListOffsetsResponseTopicPartition()
	r.Partition, r.ErrorCode, r.Offset, r.Timestamp, r.LeaderEpoch = partition, code, -1, -1, -1
	return r
}

// listedPartition returns the partition that a query names, or the code of the error.
func (b *Broker) listedPartition(opening context.Context, c *call, topic string, q *kmsg.ListOffsetsRequestTopicPartition) (*replica.Partition, int16) {
	if since, special := sinceVersion[q.Timestamp]; q.Timestamp < 0 && (!special || c.version < since) {
		return nil, codeUnsupportedVersion
	}
	p, err := b.opts.Replicas.ByName([]byte(topic), q.Partition)
	if err == nil {
		if p.Opening() { // wait, because clients request offsets right after they create a topic
			began := time.Now()
			_ = p.WaitOpen(opening)
			c.awaited(began)
		}
		err = p.CheckLeader(q.CurrentLeaderEpoch)
	}
	return p, code(err)
}

// offsetFor stores in r the offset for a timestamp, which may be a special one. Offset -1 means that there is
// none.
func offsetFor(ctx context.Context, p *replica.Partition, timestamp int64, committed bool, r *kmsg.ListOffsetsResponseTopicPartition) error {
	offsets, err := p.Offsets()
	if err != nil {
		return err
	}
	_, epoch := p.LeaderEpoch()
	latest, readable := p.Latest, p.HighWatermark
	if committed {
		latest, readable = p.LatestStable, p.LastStable
	}
	switch timestamp {
	case latestTimestamp:
		r.Offset, err = latest()
		r.LeaderEpoch = p.NextEpoch(epoch, r.Offset)
		return err
	case earliestTimestamp:
		r.Offset, r.LeaderEpoch = offsets.Start, p.EpochAt(offsets.Start)
		return nil
	case earliestLocalTimestamp:
		r.Offset, r.LeaderEpoch = offsets.LocalStart, p.EpochAt(offsets.LocalStart)
		return nil
	case latestTieredTimestamp:
		r.Offset = p.TierPointer().UploadedEnd - 1
		if r.Offset >= offsets.Start {
			r.LeaderEpoch = p.EpochAt(r.Offset)
		}
		return nil
	case earliestPendingTimestamp:
		if pending := max(p.TierPointer().End, offsets.Start); p.Config().RemoteStorageEnable && pending < readable() {
			r.Offset, r.LeaderEpoch = pending, p.EpochAt(pending)
		}
		return nil
	}
	var found storage.TimestampOffset
	if timestamp == maxTimestamp {
		found, err = p.MaxTimestampOffset(ctx)
	} else {
		found, err = p.OffsetForTime(ctx, timestamp)
	}
	if err != nil {
		return err
	}
	if found.Offset < 0 || found.Offset >= readable() {
		r.Offset, r.Timestamp, r.LeaderEpoch = -1, -1, -1
		if found.Offset >= 0 {
			// The record exists but is not readable. After an election, the previous leader may already have
			// exposed it. Latest then returns ErrOffsetNotAvailable, so that the client retries (KIP-207).
			_, err = p.Latest()
		}
		return err
	}
	r.Offset, r.Timestamp, r.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	return nil
}
