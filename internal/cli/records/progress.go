package records

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// Progress knows how far the partitions that are read go on, to tell when the end is reached. The
// client's callbacks write it while the command reads it.
type Progress struct {
	mu              sync.Mutex
	ends            kadm.ListedOffsets
	assigned        bool      // even with nothing
	unassignedSince time.Time // while nothing is
	next            map[string]map[int32]int64
	committed       bool // the records of aborted transactions are gaps too
}

// unknown is the position of a partition from its assignment until its committed offset is known.
const unknown = -1

// NewProgress returns a Progress for partitions that are read up to the given ends.
func NewProgress(ends kadm.ListedOffsets) *Progress {
	return &Progress{ends: ends, unassignedSince: time.Now(), next: map[string]map[int32]int64{}}
}

func (t *Progress) set(topic string, p int32, at int64) {
	if t.next[topic] == nil {
		t.next[topic] = map[int32]int64{}
	}
	t.next[topic][p] = at
}

// Assign adds partitions, none of which has a position yet, to those that are read.
func (t *Progress) Assign(partitions map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.assigned = true
	for topic, list := range partitions {
		for _, p := range list {
			t.set(topic, p, unknown)
		}
	}
}

// revoke takes partitions away from those that are read.
func (t *Progress) revoke(partitions map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, list := range partitions {
		for _, p := range list {
			delete(t.next[topic], p)
		}
	}
}

// lose takes everything away until the next assignment: the group is out of reach.
func (t *Progress) lose(partitions map[string][]int32) {
	t.revoke(partitions)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.assigned, t.unassignedSince = false, time.Now()
}

// Begin sets the position that a partition is read from.
func (t *Progress) Begin(topic string, p int32, at int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(topic, p, at)
}

// Advance notes a record and reports whether it lies past the end.
func (t *Progress) Advance(topic string, p int32, offset int64) (past bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ours := t.next[topic][p]; ours {
		t.next[topic][p] = offset + 1
	}
	end, ok := t.ends.Lookup(topic, p)
	return !ok || offset >= end.Offset
}

// unassigned returns for how long no partition has been assigned, 0 if one is.
func (t *Progress) unassigned() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.assigned {
		return 0
	}
	return max(1, time.Since(t.unassignedSince))
}

// Behind returns the positions of the partitions that have not been read to their end.
func (t *Progress) Behind() map[string]map[int32]int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	behind := map[string]map[int32]int64{}
	for topic, partitions := range t.next {
		for p, at := range partitions {
			if end, ok := t.ends.Lookup(topic, p); ok && at != unknown && at < end.Offset {
				if behind[topic] == nil {
					behind[topic] = map[int32]int64{}
				}
				behind[topic][p] = at
			}
		}
	}
	return behind
}

// move moves a position on, unless it has changed hands meanwhile.
func (t *Progress) move(topic string, p int32, from, to int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, ours := t.next[topic][p]
	if !ours || at != from || to <= from {
		return false
	}
	t.next[topic][p] = to
	return true
}

// Waiting names a partition that has not been read to its end.
func (t *Progress) Waiting() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, partitions := range t.next {
		for p, at := range partitions {
			if end, ok := t.ends.Lookup(topic, p); ok && at < end.Offset {
				return fmt.Sprintf("%s-%d, read up to %d of %d", topic, p, max(at, 0), end.Offset)
			}
		}
	}
	return "its partitions"
}

// AtEnd reports whether every partition has been read to its end.
func (t *Progress) AtEnd() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, partitions := range t.next {
		for p, at := range partitions {
			if end, ok := t.ends.Lookup(topic, p); at == unknown || ok && at < end.Offset {
				return false
			}
		}
	}
	return t.assigned
}

// SkipGaps moves positions over offsets without a record, which retention, DeleteRecords or compaction has removed, and returns those
// that it moved. The client library skips such offsets too, but reports that only with the next record, and there may be none before
// the end. Positions of partitions that it cannot ask stay, and the next call tries again.
func (t *Progress) SkipGaps(ctx context.Context, c *command.Client) map[string]map[int32]kgo.EpochOffset {
	behind := t.Behind()
	if len(behind) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	names := slices.Collect(maps.Keys(behind))
	topics, err := c.Admin.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil
	}
	starts, _ := c.Admin.ListStartOffsets(ctx, names...)
	passed := map[string]map[int32]kgo.EpochOffset{}
	for topic, partitions := range behind {
		for p, from := range partitions {
			start, _ := starts.Lookup(topic, p)
			end, _ := t.ends.Lookup(topic, p)
			to := max(from, start.Offset)
			for next := to; next < end.Offset; to = next {
				if next = t.skipEmpty(ctx, c, topics[topic], p, to); next == to {
					break
				}
			}
			if !t.move(topic, p, from, to) {
				continue
			}
			if passed[topic] == nil {
				passed[topic] = map[int32]kgo.EpochOffset{}
			}
			passed[topic][p] = kgo.EpochOffset{Epoch: -1, Offset: to}
		}
	}
	return passed
}

// skipEmpty returns the offset behind the batches without a record that begin at the given one, as compaction leaves
// them; the given one if there is a record, or no answer.
func (t *Progress) skipEmpty(ctx context.Context, c *command.Client, topic kadm.TopicDetail, p int32, at int64) int64 {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 64 << 10
	if t.committed {
		req.IsolationLevel = 1
	}
	asked, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	asked.Topic, asked.TopicID = topic.Topic, topic.ID
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = p, at, req.MaxBytes
	asked.Partitions = append(asked.Partitions, part)
	req.Topics = append(req.Topics, asked)
	resp, err := client.Fetch(ctx, c.Kafka.Broker(int(topic.Partitions[p].Leader)), req)
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return at
	}
	// Control records are records here: the client is given them as well.
	opts := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, IsolationLevel: isolation(t.committed), Offset: at, Topic: topic.Topic, Partition: p}
	got, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	if got.Err != nil || len(got.Records) > 0 {
		return at
	}
	return next
}
