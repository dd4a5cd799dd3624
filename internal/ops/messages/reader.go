// Package messages filters and searches the records of a topic, and converts them to and from JSON lines.
package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
)

const (
	fetchBytes = 1 << 20
	// leaderPatience is how long a reader waits for a partition to get a new leader.
	leaderPatience = 15 * time.Second
	retryPause     = 200 * time.Millisecond
)

// Range is the offsets of a partition from Start up to, but not including, End.
type Range struct {
	Partition  int32
	Start, End int64
}

// Reader reads ranges of a topic, and is safe for concurrent use. It sends its own fetch requests, because a consumer
// buffers ahead for all partitions, and cannot tell that a range ends in offsets without records.
type Reader struct {
	client       *kgo.Client
	committed    bool
	decompressor kgo.Decompressor
	topic        atomic.Pointer[kadm.TopicDetail]
}

// NewReader returns a reader of a topic. With committed, it skips aborted transactions and stops before open ones.
func NewReader(ctx context.Context, client *kgo.Client, topic string, committed bool) (*Reader, error) {
	r := &Reader{client: client, committed: committed, decompressor: kgo.DefaultDecompressor()}
	return r, r.findLeaders(ctx, topic)
}

func (r *Reader) findLeaders(ctx context.Context, topic string) error {
	detail, err := ops.DescribeTopic(ctx, r.client, topic)
	if err == nil {
		r.topic.Store(&detail)
	}
	return err
}

// Ranges resolves two positions in the given partitions, or in all if none is given. It lists the partitions whose
// leader does not respond as unavailable.
func (r *Reader) Ranges(ctx context.Context, partitions []int32, from, until ops.OffsetSpec) (ranges []Range, unavailable []int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, leaderPatience)
	defer cancel()
	adm, name := kadm.NewClient(r.client), r.topic.Load().Topic
	if err := r.findLeaders(ctx, name); err != nil {
		return nil, nil, err
	}
	listEnds := adm.ListEndOffsets
	if r.committed {
		listEnds = adm.ListCommittedOffsets
	}
	// A partition whose lookup fails is missing from these lists, or has an error in them.
	starts, _ := adm.ListStartOffsets(ctx, name)
	ends, _ := listEnds(ctx, name)
	timed := func(at ops.OffsetSpec) kadm.ListedOffsets {
		if at.Kind != ops.AtTime {
			return starts
		}
		listed, _ := adm.ListOffsetsAfterMilli(ctx, at.N, name)
		return listed
	}
	fromTime, untilTime := timed(from), timed(until)
	all := r.topic.Load().Partitions
	if len(partitions) == 0 {
		partitions = all.Numbers()
	}
	for _, p := range slices.Compact(slices.Sorted(slices.Values(partitions))) {
		if _, ok := all[p]; !ok {
			return nil, nil, ops.Invalidf("topic %s has no partition %d; it has %s", name, p, ops.Plural(len(all), "partition"))
		}
		known := true
		offset := func(list kadm.ListedOffsets) int64 {
			o, ok := list.Lookup(name, p)
			known = known && ok && o.Err == nil && o.Offset >= 0
			return o.Offset
		}
		start, end := offset(starts), offset(ends)
		start, end = from.Resolve(start, end, offset(fromTime)), until.Resolve(start, end, offset(untilTime))
		if known {
			ranges = append(ranges, Range{p, start, max(start, end)})
		} else {
			unavailable = append(unavailable, p)
		}
	}
	return ranges, unavailable, nil
}

// Read calls visit for the records of a range, in order. A record that is retained keeps a whole fetch in memory.
func (r *Reader) Read(ctx context.Context, span Range, visit func(*kgo.Record) error) error {
	for at := span.Start; at < span.End; {
		records, next, err := r.fetchRetrying(ctx, span.Partition, at)
		if err != nil {
			return fmt.Errorf("cannot read partition %d at offset %d: %w", span.Partition, at, err)
		}
		for _, record := range records {
			if record.Offset >= span.End {
				break
			}
			if err := visit(record); err != nil {
				return err
			}
		}
		at = next
	}
	return nil
}

func (r *Reader) fetchRetrying(ctx context.Context, partition int32, at int64) ([]*kgo.Record, int64, error) {
	for deadline := time.Now().Add(leaderPatience); ; {
		records, next, err := r.fetch(ctx, partition, at)
		code, isCode := errors.AsType[*kerr.Error](err)
		if err == nil || isCode && !code.Retriable || time.Now().After(deadline) {
			return records, next, err
		}
		if err := ops.Sleep(ctx, retryPause); err != nil {
			return nil, 0, err
		}
		if err := r.findLeaders(ctx, r.topic.Load().Topic); errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, 0, err
		}
	}
}

// fetch returns some records from an offset on, and a greater offset at which to continue.
func (r *Reader) fetch(ctx context.Context, partition int32, at int64) ([]*kgo.Record, int64, error) {
	topic := r.topic.Load()
	leader := topic.Partitions[partition].Leader
	if leader < 0 {
		return nil, 0, kerr.LeaderNotAvailable
	}
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, at, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic.Topic, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	opts := kgo.ProcessFetchPartitionOpts{Offset: at, Topic: topic.Topic, Partition: partition}
	if r.committed {
		req.IsolationLevel, opts.IsolationLevel = 1, kgo.ReadCommitted()
	}
	resp, err := req.RequestWith(ctx, r.client.Broker(int(leader)))
	for err == nil && len(resp.Topics) == 0 && resp.ThrottleMillis > 0 { // the client library waits for the quota
		resp, err = req.RequestWith(ctx, r.client.Broker(int(leader)))
	}
	if err != nil {
		return nil, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, 0, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the fetch response is empty"))
	}
	fetched, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], r.decompressor, nil)
	switch {
	case errors.Is(fetched.Err, kerr.OffsetOutOfRange): // retention may have overtaken the reader
		starts, _ := kadm.NewClient(r.client).ListStartOffsets(ctx, topic.Topic)
		if start, _ := starts.Lookup(topic.Topic, partition); start.Offset > at {
			return nil, start.Offset, nil
		}
	case fetched.Err == nil && next <= at: // a new leader's high watermark is behind
		return nil, 0, kerr.OffsetNotAvailable
	}
	return fetched.Records, next, fetched.Err
}
