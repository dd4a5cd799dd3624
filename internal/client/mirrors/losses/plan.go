package losses

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// maxReaders is the number of partitions that TryEach reads concurrently.
const maxReaders = 8

// Clusters reads the local cluster as a consumer, and the other cluster through the local brokers.
type Clusters struct {
	Kafka *kgo.Client
	// Mirror names the properties file for the cluster with the ID OtherID. The mirror need not exist.
	Mirror, OtherID string
	// Undecided is Aborted if the other cluster has cut over, and Open if it is the original source.
	Undecided Outcome
	Timeout   time.Duration // of each request
	// Progress is called with the size of each read, also concurrently.
	Progress func(bytes int)

	fetcher mirrors.Fetcher
}

// TryEach calls read for the indexes below n concurrently, so that the downloads of tiered records overlap. Each goroutine
// has separate connections, because a broker serves the fetches of one connection in order.
//
// It starts no more calls after an error, except for deleted records. The caller must then read the remaining partitions one
// at a time. That reports a lasting error, and succeeds if the network was too slow for concurrent reads.
func (c *Clusters) TryEach(n int, read func(c *Clusters, i int) error) {
	var next atomic.Int64
	var readers sync.WaitGroup
	for range min(n, maxReaders) {
		readers.Go(func() {
			cl, err := kgo.NewClient(c.Kafka.Opts()...)
			if err != nil {
				return
			}
			defer cl.Close()
			own := &Clusters{Kafka: cl, Mirror: c.Mirror, OtherID: c.OtherID, Undecided: c.Undecided, Timeout: c.Timeout, Progress: c.Progress}
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := read(own, i); err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
					next.Store(int64(n))
				}
			}
		})
	}
	readers.Wait()
}

// Partition returns the partition of t that d describes.
func (c *Clusters) Partition(t *adminv1.ReverseMirrorResponse_Topic, d mirrors.Discard) *Partition {
	p := &Partition{Discard: d, Undecided: c.Undecided}
	// A broker of release 0.4.0 sends neither list. The starts apply only to a cut at the recorded point.
	if i := int(d.Partition); i < len(t.GetTransactionStarts()) && i < len(t.GetCommitLimits()) {
		p.CommitLimit = t.GetCommitLimits()[i]
		if d.Cut == t.GetPoints()[i].GetOffset() {
			p.TransactionStart = t.GetTransactionStarts()[i]
		}
	}
	p.Local = func(ctx context.Context, offset int64) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		resp, err := c.fetcher.Fetch(ctx, c.Kafka, mirrors.Log{Topic: d.Topic, Partition: d.Partition}, offset, false)
		c.Progress(len(resp.GetBatches()))
		return resp.GetBatches(), err
	}
	p.ReadOther = func(ctx context.Context, offset int64, committed bool) (*adminv1.ReadSourceResponse, error) {
		resp, err := mirrors.WaitOutQuota(ctx, c.Timeout, func(ctx context.Context) (*adminv1.ReadSourceResponse, error) {
			return mirrors.Read(ctx, c.Kafka, &adminv1.ReadSourceRequest{
				Mirror: c.Mirror, Topic: d.Topic, Partition: d.Partition, Offset: offset, ReadCommitted: committed,
				SourceClusterId: c.OtherID, SourceTopicId: t.GetSourceTopicId(),
			})
		})
		c.Progress(len(resp.GetBatches()))
		return resp, err
	}
	return p
}
