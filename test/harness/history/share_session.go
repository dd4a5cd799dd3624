package history

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareSession is a consumer's share session with one node. It records deliveries and their outcomes in the history.
type shareSession struct {
	consumer    *shareConsumer
	node, epoch int32
	wanted      []int32               // the partitions of the next fetch
	added       []int32               // the partitions that the node has in the session
	held        map[int32][]*delivery // by partition
}

func (s *shareSession) broker() *kgo.Broker { return s.consumer.k.Broker(int(s.node)) }

// fetch acknowledges the held records and acquires others.
func (s *shareSession) fetch(ctx context.Context) error {
	req, sent, codes := s.fetchRequest(), time.Now(), map[int32]int16{}
	resp, err := req.RequestWith(ctx, s.broker())
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		s.reset(ctx)
		return err
	}
	s.epoch, s.added = s.epoch+1, s.wanted
	acquired := map[int32][]*delivery{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[p.Partition], err = p.AcknowledgeErrorCode, cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			if len(p.AcquiredRecords) > 0 {
				acquired[p.Partition] = s.receive(p, sent)
			}
		}
	}
	s.settle(ctx, sent, codes)
	s.held = acquired
	return err
}

func (s *shareSession) fetchRequest() *kmsg.ShareFetchRequest {
	c, req := s.consumer, kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &c.queue, &c.id, s.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 500, 1, 1<<20
	req.MaxRecords, req.BatchSize, req.ShareAcquireMode = 1+rand.Int32N(30), 1+rand.Int32N(10), rand.N[int8](2)
	topic := kmsg.ShareFetchRequestTopic{TopicID: c.topicID}
	forgotten := kmsg.ShareFetchRequestForgottenTopicsData{TopicID: c.topicID}
	for index := range int32(queuePartitions) {
		p := kmsg.ShareFetchRequestTopicPartition{Partition: index}
		for _, batch := range s.batches(index) {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(batch))
		}
		wanted, added := slices.Contains(s.wanted, index), slices.Contains(s.added, index)
		if wanted && !added || len(p.AcknowledgementBatches) > 0 {
			topic.Partitions = append(topic.Partitions, p)
			req.Topics = []kmsg.ShareFetchRequestTopic{topic}
		}
		if added && !wanted {
			forgotten.Partitions = append(forgotten.Partitions, index)
			req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{forgotten}
		}
	}
	return req
}

// receive records the deliveries of a partition.
func (s *shareSession) receive(p kmsg.ShareFetchResponseTopicPartition, requested time.Time) (deliveries []*delivery) {
	c, received, values := s.consumer, time.Now(), map[int64]string{}
	stamps := map[int64]time.Time{}
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &kmsg.FetchResponseTopicPartition{RecordBatches: p.Records},
		c.decompressor, nil)
	for _, r := range fetched.Records {
		values[r.Offset], stamps[r.Offset] = string(r.Value), r.Timestamp
	}
	c.statsMu.Lock()
	defer c.statsMu.Unlock()
	for _, r := range p.AcquiredRecords {
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			d := &delivery{
				place: place{c.queue, p.Partition, offset}, value: values[offset], stamp: stamps[offset], count: int(r.DeliveryCount),
				consumer: c.id, leader: shareLeader{s.node, c.leaders[p.Partition].epoch}, requested: requested, received: received,
			}
			if d.count > 1 {
				c.events[redelivery]++
			}
			c.history.deliveries[d.place] = append(c.history.deliveries[d.place], d)
			deliveries = append(deliveries, d)
		}
	}
	return deliveries
}

// acknowledge acknowledges the held records without a fetch.
func (s *shareSession) acknowledge(ctx context.Context) {
	c, req := s.consumer, kmsg.NewPtrShareAcknowledgeRequest()
	topic := kmsg.ShareAcknowledgeRequestTopic{TopicID: c.topicID}
	for index := range s.held {
		topic.Partitions = append(topic.Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{Partition: index, AcknowledgementBatches: s.batches(index)})
	}
	req.GroupID, req.MemberID, req.ShareSessionEpoch, req.Topics = &c.queue, &c.id, s.epoch, []kmsg.ShareAcknowledgeRequestTopic{topic}
	sent, codes := time.Now(), map[int32]int16{}
	resp, err := req.RequestWith(ctx, s.broker())
	if err != nil || resp.ErrorCode != 0 {
		s.reset(ctx)
		return
	}
	s.epoch++
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[p.Partition] = p.ErrorCode
		}
	}
	s.settle(ctx, sent, codes)
}

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// batches decides on the held records of a partition.
func (s *shareSession) batches(index int32) (batches []ackBatch) {
	for _, d := range s.held[index] {
		d.ack = s.consumer.decide(d)
		if len(batches) == 0 || batches[len(batches)-1].LastOffset != d.offset-1 {
			batches = append(batches, ackBatch{FirstOffset: d.offset})
		}
		last := &batches[len(batches)-1]
		last.LastOffset, last.AcknowledgeTypes = d.offset, append(last.AcknowledgeTypes, int8(d.ack))
	}
	return batches
}

// reset abandons the session after a request with an unknown outcome.
func (s *shareSession) reset(ctx context.Context) {
	s.settle(ctx, time.Time{}, nil)
	s.epoch, s.added = 0, nil
}

var ackEvents = [...]string{ackGap: "gaps", ackAccept: acceptedRecord, ackRelease: releasedRecord, ackReject: rejectedRecord}

// settle records the outcomes of the acknowledgments that were sent for the held records. codes are by partition.
func (s *shareSession) settle(ctx context.Context, sent time.Time, codes map[int32]int16) {
	c, now := s.consumer, time.Now()
	for index, deliveries := range s.held {
		switch code, responded := codes[index]; {
		case responded && code == 0:
			for _, d := range deliveries {
				d.lockedUntil, d.confirmed = sent, now
				c.count(ackEvents[d.ack])
			}
		case code == kerr.InvalidRecordState.Code:
			// The session is intact. If the leader is too, only their expiry may have ended the locks.
			leader, known := c.findLeaders(ctx, s.broker())[index]
			for _, d := range deliveries {
				if d.ack = ackGap; known && leader == d.leader {
					d.lockedUntil = d.requested.Add(min(lockDuration, sent.Sub(d.requested)))
					c.count(expiredLock)
				}
			}
		default:
			c.count(unconfirmedAck)
		}
	}
	s.held = nil
}
