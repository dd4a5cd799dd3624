// Package messages filters, searches and exports the records of a topic, and converts them to and from JSON lines.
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

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/clock"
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

// Outcome is the state of a record's transaction.
type Outcome string

const (
	// Committed also applies to records outside of transactions.
	Committed Outcome = ""
	// Aborted records are invisible to read_committed consumers.
	Aborted Outcome = "aborted"
	// Pending applies from the last stable offset on, where brokers do not report outcomes.
	Pending Outcome = "pending"
)

// Record is a record with the outcome of its transaction.
type Record struct {
	*kgo.Record
	Outcome Outcome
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

// WithClient returns a reader of the same topic that uses other connections.
func (r *Reader) WithClient(client *kgo.Client) *Reader {
	other := &Reader{client: client, committed: r.committed, decompressor: r.decompressor}
	other.topic.Store(r.topic.Load())
	return other
}

func (r *Reader) findLeaders(ctx context.Context, topic string) error {
	detail, err := client.DescribeTopic(ctx, r.client, topic)
	if known := r.topic.Load(); err == nil && known != nil && known.ID != detail.ID {
		return client.WithMessage(kerr.UnknownTopicOrPartition, fmt.Sprintf("topic %q was deleted and created again", topic))
	}
	if err == nil {
		r.topic.Store(&detail)
	}
	return err
}

// Ranges resolves two positions in the given partitions, or in all if none is given. It lists the partitions whose
// leader does not respond as unavailable.
func (r *Reader) Ranges(ctx context.Context, partitions []int32, from, until client.OffsetSpec) (ranges []Range, unavailable []int32, err error) {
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
	timed := func(at client.OffsetSpec) kadm.ListedOffsets {
		if at.Kind != client.AtTime {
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
			return nil, nil, client.Invalidf("topic %s has no partition %d; it has %s", name, p, client.Plural(len(all), "partition"))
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

// latest returns the record with the greatest timestamp in each partition, as far as the leaders report it.
func (r *Reader) latest(ctx context.Context) map[int32]kadm.ListedOffset {
	const patience = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	name := r.topic.Load().Topic
	listed, _ := kadm.NewClient(r.client).ListMaxTimestampOffsets(ctx, name)
	return listed[name]
}

// Read calls visit for the records of a range, in order. A record that is retained keeps a whole fetch in memory.
func (r *Reader) Read(ctx context.Context, span Range, visit func(Record) error) error {
	return r.ReadCountingDeleted(ctx, span, new(int64), visit)
}

// errDeleted is the error of a fetch before the log start offset.
var errDeleted = errors.New("the offset was deleted")

// ReadCountingDeleted is Read, and adds the offsets that it finds before the log start offset to deleted.
func (r *Reader) ReadCountingDeleted(ctx context.Context, span Range, deleted *int64, visit func(Record) error) error {
	for at := span.Start; at < span.End; {
		records, next, err := r.fetchRetrying(ctx, span.Partition, at)
		if errors.Is(err, errDeleted) {
			*deleted += min(next, span.End) - at
		} else if err != nil {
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

func (r *Reader) fetchRetrying(ctx context.Context, partition int32, at int64) ([]Record, int64, error) {
	for deadline := time.Now().Add(leaderPatience); ; {
		records, next, err := r.fetch(ctx, partition, at)
		code, isCode := errors.AsType[*kerr.Error](err)
		if err == nil || errors.Is(err, errDeleted) || isCode && !code.Retriable || time.Now().After(deadline) {
			return records, next, err
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return nil, 0, err
		}
		if err := r.findLeaders(ctx, r.topic.Load().Topic); errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, 0, err
		}
	}
}

// fetch returns some records from an offset on, and a greater offset at which to continue.
func (r *Reader) fetch(ctx context.Context, partition int32, at int64) ([]Record, int64, error) {
	// Only a read_committed fetch lists the aborted transactions.
	records, next, err := r.fetchIsolated(ctx, partition, at, true)
	if err == nil && next <= at && !r.committed {
		records, next, err = r.fetchIsolated(ctx, partition, at, false)
	}
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange): // retention may have overtaken the reader
		name := r.topic.Load().Topic
		starts, _ := kadm.NewClient(r.client).ListStartOffsets(ctx, name)
		if start, _ := starts.Lookup(name, partition); start.Offset > at {
			return nil, start.Offset, errDeleted
		}
	case err == nil && next <= at: // a new leader's high watermark is behind
		return nil, 0, kerr.OffsetNotAvailable
	}
	return records, next, err
}

func (r *Reader) fetchIsolated(ctx context.Context, partition int32, at int64, stable bool) ([]Record, int64, error) {
	resp, err := r.request(ctx, partition, at, stable)
	if err != nil {
		return nil, 0, err
	}
	if err := r.checkOffsets(ctx, partition, at, resp); err != nil {
		return nil, 0, err
	}
	parse := func(level kgo.IsolationLevel) (kgo.FetchPartition, int64) {
		opts := kgo.ProcessFetchPartitionOpts{Offset: at, Topic: r.topic.Load().Topic, Partition: partition, IsolationLevel: level}
		return kgo.ProcessFetchPartition(opts, resp, r.decompressor, nil)
	}
	fetched, next := parse(kgo.ReadCommitted())
	visible := fetched.Records
	if fetched.Err == nil && len(resp.AbortedTransactions) > 0 && !r.committed {
		fetched, _ = parse(kgo.ReadUncommitted())
	}
	if err := CorrectTimestamps(resp.RecordBatches, fetched.Records); err != nil {
		return nil, 0, err
	}
	records := make([]Record, len(fetched.Records))
	for i, record := range fetched.Records {
		records[i].Record = record
		if len(visible) == 0 || visible[0].Offset != record.Offset {
			records[i].Outcome = Aborted
			continue
		}
		if visible = visible[1:]; !stable && record.Attrs.IsTransactional() {
			records[i].Outcome = Pending
		}
	}
	return records, next, fetched.Err
}

func (r *Reader) request(ctx context.Context, partition int32, at int64, stable bool) (*kmsg.FetchResponseTopicPartition, error) {
	topic := r.topic.Load()
	leader := topic.Partitions[partition].Leader
	if leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = partition, at, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic.Topic, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	if stable {
		req.IsolationLevel = 1
	}
	resp, err := client.Fetch(ctx, r.client.Broker(int(leader)), req)
	for err == nil && len(resp.Topics) == 0 && resp.ThrottleMillis > 0 { // the client library waits for the quota
		resp, err = client.Fetch(ctx, r.client.Broker(int(leader)), req)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the fetch response is empty"))
	}
	return &resp.Topics[0].Partitions[0], nil
}
