package losses

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// Clusters reads the local cluster as a consumer, and the other cluster through the local brokers.
type Clusters struct {
	Kafka *kgo.Client
	// Mirror names the properties file for the cluster with the ID OtherID. The mirror need not exist.
	Mirror, OtherID string
	// Undecided is Aborted if the other cluster has cut over, and Open if it is the original source.
	Undecided Outcome
	Timeout   time.Duration // of each request
	// Progress is called with the size of each read.
	Progress func(bytes int)

	fetcher mirrors.Fetcher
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
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		resp, err := mirrors.Read(ctx, c.Kafka, &adminv1.ReadSourceRequest{
			Mirror: c.Mirror, Topic: d.Topic, Partition: d.Partition, Offset: offset, ReadCommitted: committed,
			SourceClusterId: c.OtherID, SourceTopicId: t.GetSourceTopicId(),
		})
		c.Progress(len(resp.GetBatches()))
		return resp, err
	}
	return p
}
