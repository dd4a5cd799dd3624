package external

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// Source reads a partition from its leader, which may be another node.
type Source interface {
	LogEnd(ctx context.Context, t *metadata.Topic, p *metadata.Partition) (int64, error)
	// Read returns some batches from an offset on, and a greater offset at which to continue. Without batches, that offset
	// is the end of a range that the log lacks, or else math.MaxInt64.
	Read(ctx context.Context, t *metadata.Topic, p *metadata.Partition, from int64) (_ []record.Batch, next int64, _ error)
}

// maxBatchBytes bounds what a compressed batch may decompress to.
const maxBatchBytes = 64 << 20

var errTooLarge = errors.New("they exceed registry.max.bytes")

// replay is the state of a topic up to some offsets.
type replay struct {
	topic  metadata.ID
	epochs []int32 // by partition
	starts []int64 // the offsets at which the partitions started when they were read
	next   []int64
	gaps   []position // the starts of the ranges that the leaders lacked
	log    *schemalog.Log
	begun  bool
	behind bool // a leader has reported records that were not replayed
	// transactional means that the replay may have aborted records, which compaction removes.
	transactional bool

	oversized  bool // log has exceeded the limit, so the replay only collects tombstones
	tombstones tombstones
	startedAt  time.Time
}

type position struct {
	partition int
	offset    int64
}

func newReplay(t *metadata.Topic) *replay {
	n := len(t.Partitions)
	return &replay{
		topic: t.ID, epochs: leaderEpochs(t), starts: make([]int64, n), next: make([]int64, n), log: schemalog.New(),
		tombstones: tombstones{last: map[partitionKey]int64{}}, startedAt: time.Now(),
	}
}

func leaderEpochs(t *metadata.Topic) (epochs []int32) {
	for _, p := range t.Partitions {
		epochs = append(epochs, p.LeaderEpoch)
	}
	return epochs
}

// continues reports whether a replay, which may be nil, has read a prefix of the topic. An election can truncate a log.
func (r *replay) continues(t *metadata.Topic) bool {
	return r != nil && r.topic == t.ID && slices.Equal(r.epochs, leaderEpochs(t))
}

// mayFitNow reports whether an oversized replay is due to be repeated. Nothing shows that compaction has shrunk a topic.
func (r *replay) mayFitNow() bool { return r.oversized && time.Since(r.startedAt) >= oversizedInterval }

// outlivesRecords reports whether retention or a deletion has removed records that were replayed, or compaction may have.
func (r *replay) outlivesRecords(ctx context.Context, source Source, t *metadata.Topic) bool {
	if r.transactional && time.Since(r.startedAt) >= transactionalInterval {
		return true
	}
	for i, p := range t.Partitions {
		if p.Leader == metadata.NoLeader || r.starts[i] == r.next[i] {
			continue
		}
		batches, next, err := source.Read(ctx, t, p, r.starts[i])
		if err == nil && isGap(batches, next) {
			return true
		}
	}
	return false
}

// missesRecords reports whether a range that was skipped has become readable. A leader of version 0.4.0 reports a corrupt
// range like a removed one.
func (r *replay) missesRecords(ctx context.Context, source Source, t *metadata.Topic) bool {
	return slices.ContainsFunc(r.gaps, func(gap position) bool {
		p := t.Partitions[gap.partition]
		if p.Leader == metadata.NoLeader {
			return false
		}
		batches, _, err := source.Read(ctx, t, p, gap.offset)
		return err == nil && len(batches) > 0
	})
}

// isGap reports whether the result of a read means that the log lacks the offsets before next.
func isGap(batches []record.Batch, next int64) bool {
	return len(batches) == 0 && next != math.MaxInt64
}

// catchUp reads all partitions to their ends, because a new leader's high watermark can be below committed records.
// changed may be set together with an error.
func (r *replay) catchUp(ctx context.Context, source Source, t *metadata.Topic, maxBytes int64) (changed bool, _ error) {
	changed, r.begun = !r.begun, true
	for i, p := range t.Partitions {
		if p.Leader == metadata.NoLeader || p.Restoring {
			return changed, fmt.Errorf("partition %d is unavailable", i)
		}
		end, err := source.LogEnd(ctx, t, p)
		if err != nil {
			return changed, err
		}
		for r.next[i] < end {
			r.behind = true
			r.oversized = r.log.Bytes() > maxBytes
			if r.oversized && r.tombstones.bytes > maxBytes/tombstoneShare {
				return changed, errTooLarge
			}
			batches, next, err := source.Read(ctx, t, p, r.next[i])
			if err != nil {
				return changed, err
			}
			if r.next[i] == r.starts[i] && isGap(batches, next) {
				r.log.Trimmed += next - r.starts[i]
				r.starts[i] = next
			}
			if len(batches) == 0 {
				r.gaps = append(r.gaps, position{i, r.next[i]})
				next = min(next, end)
			}
			for _, b := range batches {
				r.apply(b, i)
			}
			r.next[i], changed = next, true
		}
	}
	if r.oversized {
		return changed, errTooLarge
	}
	r.behind = false
	return changed, nil
}

// apply replays the records of a batch. A log can start inside a batch.
func (r *replay) apply(b record.Batch, partition int) {
	if b.IsControl() {
		r.transactional = true
		return
	}
	// No registry can read a batch whose records are malformed either.
	_ = b.Walk(maxBatchBytes, func(one record.Record) error {
		switch at := (position{partition, b.BaseOffset() + int64(one.OffsetDelta)}); {
		case at.offset < r.starts[partition]:
		case !r.oversized:
			writer := string(one.Headers.Last(schemalog.WriterHeader))
			// A deleted ID stays reserved.
			r.log.Apply(schemalog.Record{Offset: at.offset, Millis: b.Timestamp(one), Key: one.Key, Value: one.Value, Writer: writer})
			if r.tombstones.follow(one.Key, at) {
				r.log.Apply(schemalog.Record{Offset: at.offset, Key: one.Key, Writer: writer})
			}
		case one.Value == nil:
			r.tombstones.add(one.Key, at)
		}
		return nil
	})
}
