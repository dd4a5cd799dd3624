package restore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// committedOffsets returns the offsets that groups had committed for a topic, sorted by group and partition.
func (s *source) committedOffsets(ctx context.Context, c *contents, t *metadata.Topic) (list []*adminv1.RestoreTopicResponse_Offset, err error) {
	for _, l := range c.coordinatorLogs(group.Topic) {
		state := newOffsets(t.Name)
		if err := s.replay(ctx, l, state.apply, state.end); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", group.Topic, err)
		}
		for id, open := range state.pending {
			o, err := s.outcomes.get(ctx)
			if err != nil {
				return nil, err
			}
			state.end(id, o.commits(open.producer, group.Topic, l))
		}
		for key, o := range state.committed {
			log := c.Log(t.ID, key.partition)
			if o.deleted || log == nil || o.TopicID != (metadata.ID{}) && o.TopicID != t.ID {
				continue
			}
			if log.Stale && o.Offset > log.End { // the group would skip the new records at the missing offsets
				o.Offset, o.LeaderEpoch = log.End, -1
			}
			list = append(list, &adminv1.RestoreTopicResponse_Offset{
				Group: []byte(key.group), Partition: key.partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: []byte(o.Metadata),
			})
		}
	}
	slices.SortFunc(list, func(a, b *adminv1.RestoreTopicResponse_Offset) int {
		return cmp.Or(bytes.Compare(a.GetGroup(), b.GetGroup()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	return list, nil
}

// offsets is what one partition of group.Topic holds for a topic. As in the coordinator, the last record in the log
// wins, whatever the order of the transaction markers.
type offsets struct {
	topic     string
	committed map[offsetKey]offset
	pending   map[int64]pendingOffsets // by producer id
}

type offsetKey struct {
	group     string
	partition int32
}

type offset struct {
	group.Committed
	deleted bool
	at      int64 // the offset of the record
}

type pendingOffsets struct {
	producer txn.Producer
	offsets  map[offsetKey]offset
}

func newOffsets(topic string) *offsets {
	return &offsets{topic: topic, committed: map[offsetKey]offset{}, pending: map[int64]pendingOffsets{}}
}

func (s *offsets) apply(b record.Batch, r record.Record) error {
	key, err := group.ParseKey(r.Key)
	if err != nil || key.Kind != group.KeyOffset || key.Topic != s.topic {
		return err
	}
	o := offset{deleted: r.Value == nil, at: b.BaseOffset() + int64(r.OffsetDelta)}
	if !o.deleted {
		if o.Committed, err = group.ParseOffset(r.Value); err != nil {
			return err
		}
	}
	into := s.committed
	if id := b.ProducerID(); b.IsTransactional() {
		if into = s.pending[id].offsets; into == nil {
			into = map[offsetKey]offset{}
		}
		s.pending[id] = pendingOffsets{txn.Producer{ID: id, Epoch: b.ProducerEpoch()}, into}
	}
	into[offsetKey{key.Group, key.Partition}] = o
	return nil
}

// end ends a producer's transaction.
func (s *offsets) end(producerID int64, commit bool) {
	for key, o := range s.pending[producerID].offsets {
		if commit && o.at >= s.committed[key].at {
			s.committed[key] = o
		}
	}
	delete(s.pending, producerID)
}
