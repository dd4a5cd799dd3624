package repair

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/patch"
	repairv1 "github.com/chronik-stream/chronik/proto/repair/v1"
)

const (
	// leaderBytes is the size of the batches that one ReadLeader returns, unless the first batch alone is larger.
	leaderBytes = 1 << 20
	// downloadPoll is the time between attempts to read tiered records.
	downloadPoll = 20 * time.Millisecond
)

// ReadReplica returns some batches from an offset on, and the offset after them. It reads the disk of any node, including
// this one, and does not stop at the high watermark. Without batches, the replica has no records before next.
func (r *Repairer) ReadReplica(ctx context.Context, node int32, id storage.LogID, from int64) (_ []record.Batch, next int64, _ error) {
	return r.readBatches(ctx, node, request(id, from, math.MaxInt64))
}

// ReadLeader is ReadReplica for a partition's leader. It also returns tiered records, and fails at corrupt ones, unless that
// node runs version 0.4.0.
func (r *Repairer) ReadLeader(ctx context.Context, leader int32, id storage.LogID, from int64) (_ []record.Batch, next int64, _ error) {
	q := request(id, from, math.MaxInt64)
	q.AsLeader = true
	return r.readBatches(ctx, leader, q)
}

func (r *Repairer) readBatches(ctx context.Context, node int32, q *repairv1.ReadRequest) (_ []record.Batch, next int64, err error) {
	var c patch.Copy
	if node == r.opts.NodeID {
		c, err = r.readLocal(ctx, q)
	} else {
		c, err = r.read(ctx, node, q)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read from node %d: %w", node, err)
	}
	batches, _, err := c.Split(0) // the log may start inside a batch
	return batches, c.Next, err
}

// readLocal serves a valid request.
func (r *Repairer) readLocal(ctx context.Context, q *repairv1.ReadRequest) (patch.Copy, error) {
	id := storage.LogID{Topic: q.GetTopic(), TopicID: [16]byte(q.GetTopicId()), Partition: q.GetPartition()}
	if !q.GetAsLeader() {
		return r.opts.Replicas.Directories().ReadCopy(id, q.GetFrom(), q.GetTo())
	}
	p, err := r.opts.Replicas.ByID(id.TopicID, id.Partition)
	if err != nil {
		return patch.Copy{}, err
	}
	if err := p.WaitOpen(ctx); err != nil {
		return patch.Copy{}, err
	}
	for {
		c, err := readAsLeader(p, q.GetFrom(), q.GetTo())
		if !errors.Is(err, replica.ErrDownloading) || clock.Sleep(ctx, downloadPoll) != nil {
			return c, err
		}
	}
}

func readAsLeader(p *replica.Partition, from, to int64) (patch.Copy, error) {
	log := p.LocalLog()
	if log == nil {
		return patch.Copy{}, replica.ErrNotLeader
	}
	s, err := p.Read(from, min(to, log.End()), leaderBytes, true)
	defer s.Release()
	if start := log.Start(); errors.Is(err, storage.ErrOutOfRange) && from < start {
		return patch.Copy{Missing: true, Next: min(start, to)}, nil
	}
	if err != nil {
		return patch.Copy{}, err
	}
	if s.Len == 0 {
		return patch.Copy{Missing: true, Next: to}, nil
	}
	batches, err := s.ReadBytes(nil)
	return patch.Copy{Batches: batches, Next: s.Next}, err
}
