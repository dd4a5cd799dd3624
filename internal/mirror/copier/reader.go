package copier

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/record"
)

// reader fetches records of one partition that have been copied before. It belongs to one goroutine.
type reader struct {
	peer
	p         *partition // only identifies the partition; no worker has it
	located   bool
	size      int
	sizeLimit int
}

// span is a part of the source's log.
type span struct {
	batches       []record.Batch
	highWatermark int64
}

func (m *Manager) newReader(ctx context.Context, client *source.Client, t *metadata.Topic, index int32, rate int64) *reader {
	p := newPartition(m, t, t.Partitions[index], nil)
	p.origin = t.Mirror
	return &reader{
		peer: peer{ctx: ctx, memory: m.o.Memory, client: client, partitions: []*partition{p}, allowance: largestFetch},
		p:    p, size: smallestFetch, sizeLimit: m.sizeLimit(rate),
	}
}

// read calls use with the batches from the one that contains an offset. Each fetch is larger than the previous one.
func (r *reader) read(offset int64, use func(span) error) error {
	if !r.located {
		if err := r.locate(); err != nil {
			return err
		}
	}
	req := newFetchRequest(0)
	req.MaxBytes = int32(r.size)
	req.add(r.p, offset, r.size)
	r.size = min(2*r.size, r.sizeLimit)
	err := r.send(req, func(resp *fetchResponse) error {
		s, err := r.check(resp, offset)
		if err != nil {
			return err
		}
		return use(s)
	})
	if err != nil {
		r.located, r.size = false, smallestFetch
	}
	return err
}

func (r *reader) locate() error {
	leaders, err := requestLeaders(r.ctx, r.client, r.partitions)
	if err != nil {
		return err
	}
	at, err := leaders.locate(r.p)
	r.broker, r.p.sourceID, r.p.sourceEpoch, r.located = at.broker, at.topicID, at.epoch, err == nil
	return err
}

func (r *reader) check(resp *fetchResponse, offset int64) (span, error) {
	result := resp.partitions[r.p.atSource()]
	if result == nil {
		return span{}, errOmitted
	}
	if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
		return span{}, err
	}
	response := mirror.Response{Records: result.RecordBatches, HighWatermark: result.HighWatermark, LeaderEpoch: r.p.sourceEpoch, First: true}
	batches, err := response.Batches(offset, offset)
	if err == nil && resp.named { // the topic may have been recreated
		err = r.locate()
	}
	return span{batches, result.HighWatermark}, err
}
