package mirrors

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

const (
	// A fetch grows in steps of the first size, because Kafka delays a client in proportion to the excess over its quota.
	firstFetchBytes, fetchBytes = 256 << 10, 4 << 20
	// fetchWaitMillis gives a broker time to download tiered records.
	fetchWaitMillis = 500
	retryPause      = 100 * time.Millisecond
	// maxReconnects bounds the retries of reconnecting, because a wrong security protocol also closes connections.
	maxReconnects = 8
	// metadataAge lets the partitions of a topic share a Metadata response, which lists all of them.
	metadataAge = 5 * time.Second
)

// MaxEmptyReads bounds the wait for records that a broker has to download. Each read waits half a second.
const MaxEmptyReads = 60

// Reader returns the stored batches of one side of a partition from an offset on.
type Reader func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error)

// Log is a partition on one side of a mirror. An empty ID matches any, and so does a topic without an ID.
type Log struct {
	ClusterID string
	Topic     string
	TopicID   []byte
	Partition int32
}

// Brokers is a client of one cluster, such as a *kgo.Client.
type Brokers interface {
	kmsg.Requestor
	Broker(id int) *kgo.Broker
}

// Fetcher reads logs. It keeps the metadata of the last topic, because the client's cache copies all partitions for
// each lookup. The zero value is ready for concurrent use.
type Fetcher struct {
	last atomic.Pointer[topicMetadata]
	size atomic.Int32 // of the next fetch, unless that is below firstFetchBytes
}

type topicMetadata struct {
	*kmsg.MetadataResponse
	client  Brokers
	topic   string
	at      time.Time
	leaders map[int32]int32
}

// Fetch returns the stored batches from an offset on. The last one may be incomplete. It retries elections until ctx ends.
func (f *Fetcher) Fetch(ctx context.Context, cl Brokers, l Log, offset int64, readCommitted bool) (*adminv1.ReadSourceResponse, error) {
	var previous error
	for age := metadataAge; ; age = retryPause {
		result, err := reconnecting(ctx, func() (*adminv1.ReadSourceResponse, error) {
			return f.fetchOnce(ctx, cl, l, age, offset, readCommitted)
		})
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, cmp.Or(previous, err) // the retries have used up the time, so a timeout would hide the cause
		}
		previous = err
		if !kerr.IsRetriable(err) || errors.Is(err, kerr.UnknownTopicOrPartition) || clock.Sleep(ctx, retryPause) != nil {
			return result, err
		}
	}
}

// reconnecting repeats a read a few times if a new connection closes at its first request. The library takes that for missing
// SASL, and does not retry. A gateway causes it too, and one error ends a comparison of thousands of reads.
func reconnecting[T any](ctx context.Context, read func() (T, error)) (T, error) {
	for retries := 0; ; retries++ {
		result, err := read()
		if _, closed := errors.AsType[*kgo.ErrFirstReadEOF](err); !closed || retries == maxReconnects || clock.Sleep(ctx, retryPause) != nil {
			return result, err
		}
	}
}

func (f *Fetcher) fetchOnce(
	ctx context.Context, cl Brokers, l Log, age time.Duration, offset int64, readCommitted bool,
) (*adminv1.ReadSourceResponse, error) {
	topicID, leader, err := f.locate(ctx, cl, l, age)
	if err != nil {
		return nil, err
	}
	size := max(f.size.Load(), firstFetchBytes)
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = l.Partition, offset, size
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MinBytes, req.MaxBytes, req.MaxWaitMillis = -1, 1, size, fetchWaitMillis
	req.Topics = []kmsg.FetchRequestTopic{{Topic: l.Topic, TopicID: topicID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	if readCommitted {
		req.IsolationLevel = 1
	}
	resp, err := fetchFromLeader(ctx, cl.Broker(int(leader)), req)
	if req.MaxBytes < size || err == nil && resp.ThrottleMillis > 0 {
		f.size.Store(0)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the fetch response lacks the partition"))
	}
	p := resp.Topics[0].Partitions[0]
	if req.MaxBytes == size && resp.ThrottleMillis == 0 && len(p.RecordBatches) > int(size/2) {
		f.size.Store(min(size+firstFetchBytes, fetchBytes))
	}
	result := &adminv1.ReadSourceResponse{Batches: p.RecordBatches, HighWatermark: p.HighWatermark, LastStable: p.LastStableOffset}
	for _, a := range p.AbortedTransactions {
		result.Aborted = append(result.Aborted, &adminv1.ReadSourceResponse_Aborted{ProducerId: a.ProducerID, FirstOffset: a.FirstOffset})
	}
	return result, kerr.ErrorForCode(p.ErrorCode)
}

// leaderFetch is a fetch in the last version that a leader cannot redirect to a follower (KIP-392). It also names its topic.
type leaderFetch struct{ *kmsg.FetchRequest }

func (leaderFetch) MaxVersion() int16 { return 10 }

// fetchFromLeader repeats a fetch of one partition until the leader serves it. Kafka omits the partition if the response
// would exceed a quota, and omits its records if it prefers a follower.
func fetchFromLeader(ctx context.Context, leader *kgo.Broker, fetch *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	req := kmsg.Request(fetch)
	if fetch.Topics[0].TopicID == [16]byte{} { // Kafka offers later versions even while inter.broker.protocol.version is below 2.8
		req = leaderFetch{fetch}
	}
	for {
		response, err := leader.RetriableRequest(ctx, req)
		if err != nil {
			return nil, err
		}
		switch resp := response.(*kmsg.FetchResponse); {
		case len(resp.Topics) == 0 && resp.ThrottleMillis > 0: // the client waits for the throttle time
			fetch.MaxBytes = max(fetch.MaxBytes/4, 1)
		case len(resp.Topics) == 1 && req == fetch && slices.ContainsFunc(resp.Topics[0].Partitions, redirected):
			req = leaderFetch{fetch}
		default:
			return resp, nil
		}
	}
}

func redirected(p kmsg.FetchResponseTopicPartition) bool {
	return p.ErrorCode == 0 && p.PreferredReadReplica >= 0
}

// metadata returns a response of at most the given age.
func (f *Fetcher) metadata(ctx context.Context, cl Brokers, topic string, age time.Duration) (*topicMetadata, error) {
	if m := f.last.Load(); m != nil && m.client == cl && m.topic == topic && time.Since(m.at) < age {
		return m, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, false
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	m := &topicMetadata{MetadataResponse: resp, client: cl, topic: topic, at: time.Now(), leaders: map[int32]int32{}}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			m.leaders[p.Partition] = p.Leader
		}
	}
	if len(m.leaders) > 0 {
		f.last.Store(m)
	}
	return m, nil
}

func (f *Fetcher) locate(ctx context.Context, cl Brokers, l Log, age time.Duration) (topicID [16]byte, leader int32, err error) {
	resp, err := f.metadata(ctx, cl, l.Topic, age)
	switch {
	case err != nil:
		return topicID, 0, err
	case l.ClusterID != "" && (resp.ClusterID == nil || *resp.ClusterID != l.ClusterID):
		return topicID, 0, fmt.Errorf("the broker does not belong to cluster %s", l.ClusterID)
	case len(resp.Topics) != 1:
		return topicID, 0, errors.New("the metadata response lacks the topic")
	}
	t := resp.Topics[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		return topicID, 0, err
	}
	if len(l.TopicID) > 0 && t.TopicID != [16]byte{} && !bytes.Equal(l.TopicID, t.TopicID[:]) {
		if age > retryPause { // the cache may predate a resync
			return topicID, 0, kerr.UnknownTopicID
		}
		return topicID, 0, fmt.Errorf("topic %s was deleted and created again", l.Topic)
	}
	leader, exists := resp.leaders[l.Partition]
	switch {
	case !exists && age > retryPause: // the cache may predate the partition
		return topicID, 0, kerr.LeaderNotAvailable
	case !exists:
		return topicID, 0, kerr.UnknownTopicOrPartition
	case leader < 0:
		return topicID, 0, kerr.LeaderNotAvailable
	}
	return t.TopicID, leader, nil
}
