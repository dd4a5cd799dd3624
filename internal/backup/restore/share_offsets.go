package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// shareOffsets returns the start offsets that share groups had in a topic, sorted by group and partition. It adds the
// records that may have had later ones to lost. Without them, a share group would by default start at the end of the
// restored topic, which has a new ID.
func (s *source) shareOffsets(ctx context.Context, c *contents, topic string, lost *lossError) ([]*adminv1.RestoreTopicResponse_Offset, error) {
	var list []*adminv1.RestoreTopicResponse_Offset
	id := c.image.TopicByName(topic).ID
	for _, l := range c.coordinatorLogs(sharestate.Topic) {
		r := newReplay(l, &shareStarts{topic: id, states: map[sharestate.Key]delivery.Snapshot{}})
		if err := r.run(ctx, s.archive); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", sharestate.Topic, err)
		}
		lost.add(sharestate.Topic, l.Index, r.lost)
		for key, state := range r.state.states {
			consumed := c.Log(id, key.Partition)
			if consumed == nil || state.StartOffset == delivery.NoOffset {
				continue
			}
			start, err := s.startIn(ctx, consumed, state)
			if err != nil {
				return nil, fmt.Errorf("cannot read %s-%d: %w", topic, key.Partition, err)
			}
			list = append(list, &adminv1.RestoreTopicResponse_Offset{Group: []byte(key.Group), Partition: key.Partition, Offset: start})
		}
	}
	slices.SortFunc(list, compareOffsets)
	return list, nil
}

// startIn returns where a share group continues in a log. Its state can be ahead of a partition with an earlier state. It
// can also describe records that an unclean election has replaced, because a leader corrects it only when the group fetches.
func (s *source) startIn(ctx context.Context, l *point.Log, state delivery.Snapshot) (int64, error) {
	start := min(state.StartOffset, l.End)
	if len(state.Epochs) == 0 {
		if !state.Predates(l.LastEpoch) {
			return start, nil
		}
		return s.archive.LowerToEpoch(ctx, l, start, state.EpochBound)
	}
	return state.CommonEnd(func(epoch int32) (int32, int64, error) { // of the log below start
		end, err := s.archive.LowerToEpoch(ctx, l, start, epoch+1)
		if err != nil || end <= l.Start {
			return epoch, end, err
		}
		begin, err := s.archive.LowerToEpoch(ctx, l, end, epoch)
		if begin == end {
			epoch = record.NoLeaderEpoch // CommonEnd only needs to know that the log lacks the epoch
		}
		return epoch, end, err
	})
}

// shareStarts is the coordinatorState of a partition of sharestate.Topic, for one topic.
type shareStarts struct {
	topic  metadata.ID
	states map[sharestate.Key]delivery.Snapshot // without their batches
}

func (s *shareStarts) apply(_ record.Batch, r record.Record) error {
	key, isSnapshot, err := sharestate.ParseKey(r.Key)
	switch {
	case err != nil:
		return err
	case !isSnapshot:
		return s.applyUpdate(r)
	case key.Topic != s.topic:
		return nil
	case r.Value == nil:
		delete(s.states, key)
		return nil
	}
	state, err := sharestate.ParseValue(r.Value)
	s.states[key] = delivery.Snapshot{StartOffset: state.StartOffset, EpochBound: state.EpochBound, Epochs: state.Epochs}
	return err
}

func (s *shareStarts) applyUpdate(r record.Record) error {
	key, known, err := sharestate.ParseUpdateKey(r.Key)
	if !known || key.Topic != s.topic || r.Value == nil {
		return err
	}
	update, err := sharestate.ParseUpdate(r.Value)
	if err == nil && update.StartOffset != delivery.NoOffset {
		s.states[key] = delivery.Snapshot{StartOffset: update.StartOffset, EpochBound: update.EpochBound, Epochs: update.Epochs}
	}
	return err
}

func (*shareStarts) end(int64, bool) {}

// skip keeps the last intact offsets, which can only cause redeliveries.
func (*shareStarts) skip() {}
