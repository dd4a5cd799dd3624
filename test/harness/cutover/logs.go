package cutover

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
)

// isolation is the isolation level of a fetch.
type isolation int8

const (
	readUncommitted isolation = iota
	readCommitted
)

// log is what a consumer gets from a partition.
type log struct {
	start, end    int64 // end is the last stable offset with readCommitted
	highWatermark int64
	batches       []record.Batch
	records       []*kgo.Record
}

// read returns a partition from its start to its end.
func (s *Site) read(ctx context.Context, p partition, level isolation) (*log, error) {
	l, err := s.fetchAll(ctx, p, level)
	if err != nil {
		return nil, fmt.Errorf("read %v at %s: %w", p, s.Name, err)
	}
	return l, nil
}

func (s *Site) fetchAll(ctx context.Context, p partition, level isolation) (*log, error) {
	leader, topicID, err := s.leader(ctx, p)
	if err != nil {
		return nil, err
	}
	start, err := listOffset(ctx, leader, p, earliest)
	if err != nil {
		return nil, err
	}
	if p.topic == compacted { // this fails while a new leader's high watermark is late, and can hide the keys' later records
		if _, err := listOffset(ctx, leader, p, latest); err != nil {
			return nil, err
		}
	}
	l, opts := &log{start: start}, kgo.ProcessFetchPartitionOpts{Offset: start}
	if level == readCommitted {
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	for {
		fetched, err := fetch(ctx, leader, topicID, p, opts.Offset, level)
		if err != nil {
			return nil, err
		}
		if l.end, l.highWatermark = fetched.HighWatermark, fetched.HighWatermark; level == readCommitted {
			l.end = fetched.LastStableOffset
		}
		decoded, next := kgo.ProcessFetchPartition(opts, fetched, kgo.DefaultDecompressor(), nil)
		if decoded.Err != nil {
			return nil, violation("offset %d: %w", opts.Offset, decoded.Err)
		}
		l.records = append(l.records, decoded.Records...)
		for b, rest, err := record.Next(fetched.RecordBatches); err == nil; b, rest, err = record.Next(rest) {
			l.batches = append(l.batches, b)
		}
		if next >= l.end {
			return l, nil
		}
		if next == opts.Offset {
			return nil, fmt.Errorf("no records between offset %d and the end at %d", next, l.end)
		}
		opts.Offset = next
	}
}

func (s *Site) leader(ctx context.Context, p partition) (*kgo.Broker, [16]byte, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.topic}}
	resp, err := req.RequestWith(ctx, s.k)
	if err != nil {
		return nil, [16]byte{}, err
	}
	for _, described := range resp.Topics[0].Partitions {
		if described.Partition == p.index && described.Leader >= 0 {
			return s.k.Broker(int(described.Leader)), resp.Topics[0].TopicID, nil
		}
	}
	return nil, [16]byte{}, errors.New("no leader")
}

// The special timestamps of ListOffsets.
const (
	latest   = -1
	earliest = -2
)

func listOffset(ctx context.Context, leader *kgo.Broker, p partition, timestamp int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
		{Partition: p.index, CurrentLeaderEpoch: -1, Timestamp: timestamp},
	}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return 0, err
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}

func fetch(ctx context.Context, leader *kgo.Broker, topicID [16]byte, p partition, offset int64, level isolation) (*kmsg.FetchResponseTopicPartition, error) {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.index, offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = int8(level)
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: topicID, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	fetched := &resp.Topics[0].Partitions[0]
	return fetched, kerr.ErrorForCode(fetched.ErrorCode)
}
