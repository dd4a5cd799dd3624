package restore

import (
	"context"
	"fmt"
	"slices"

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
		r := newReplay(l, &shareStarts{topic: id, offsets: map[sharestate.Key]int64{}})
		if err := r.run(ctx, s.archive); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", sharestate.Topic, err)
		}
		lost.add(sharestate.Topic, l.Index, r.lost)
		for key, start := range r.state.offsets {
			// A group can be ahead of a partition with an earlier state.
			if consumed := c.Log(id, key.Partition); consumed != nil && start != delivery.NoOffset {
				list = append(list, &adminv1.RestoreTopicResponse_Offset{
					Group: []byte(key.Group), Partition: key.Partition, Offset: min(start, consumed.End),
				})
			}
		}
	}
	slices.SortFunc(list, compareOffsets)
	return list, nil
}

// shareStarts is the coordinatorState of a partition of sharestate.Topic, for one topic.
type shareStarts struct {
	topic   metadata.ID
	offsets map[sharestate.Key]int64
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
		delete(s.offsets, key)
		return nil
	}
	state, err := sharestate.ParseValue(r.Value)
	s.offsets[key] = state.StartOffset
	return err
}

func (s *shareStarts) applyUpdate(r record.Record) error {
	key, known, err := sharestate.ParseUpdateKey(r.Key)
	if !known || key.Topic != s.topic || r.Value == nil {
		return err
	}
	update, err := sharestate.ParseUpdate(r.Value)
	if err == nil && update.StartOffset != delivery.NoOffset {
		s.offsets[key] = update.StartOffset
	}
	return err
}

func (*shareStarts) end(int64, bool) {}

// skip keeps the last intact offsets, which can only cause redeliveries.
func (*shareStarts) skip() {}
