package restore

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// committedOffsets returns the offsets that groups had committed for a topic, sorted by group and partition, and the
// lost records that may have had later ones.
func (s *source) committedOffsets(ctx context.Context, c *contents, topic string) ([]*adminv1.RestoreTopicResponse_Offset, *lossError, error) {
	var list []*adminv1.RestoreTopicResponse_Offset
	lost, undecided := &lossError{}, &lossError{}
	for _, l := range c.coordinatorLogs(group.Topic) {
		r := newReplay(l, newOffsets(map[string]bool{topic: true}))
		if err := r.run(ctx, s.archive); err != nil {
			return nil, nil, fmt.Errorf("cannot read %s: %w", group.Topic, err)
		}
		lost.add(group.Topic, l.Index, r.lost)
		decisions, err := s.settle(ctx, r)
		if err != nil {
			return nil, nil, err
		}
		undecided = cmp.Or(decisions, undecided)
		for _, o := range r.state.list(c) {
			c.limitToCopy(&o.Committed)
			list = append(list, &adminv1.RestoreTopicResponse_Offset{
				Group: []byte(o.group), Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: []byte(o.Metadata),
			})
		}
	}
	slices.SortFunc(list, compareOffsets)
	lost.ranges, lost.causes = append(lost.ranges, undecided.ranges...), append(lost.causes, undecided.causes...)
	return list, lost, nil
}

// limitToCopy lowers an offset that lies beyond the records which a mirror has copied. A topic restore creates a topic without
// a mirror, so the coordinator cannot do that, and the group would skip the new records at those offsets.
func (c *contents) limitToCopy(o *group.Committed) {
	failover, found := group.FindFailoverPoint(c.image, o.TopicPartition)
	if found && failover.Limits(o) {
		o.Offset, o.LeaderEpoch = failover.Offset, group.LoweredEpoch(o.LeaderEpoch, failover.LeaderEpoch)
	}
	t := c.image.TopicByName(o.Topic)
	if end := c.Log(t.ID, o.Partition).End; t.Mirror != nil && o.Offset > end {
		o.Offset, o.LeaderEpoch = end, record.NoLeaderEpoch
	}
}

func compareOffsets(a, b *adminv1.RestoreTopicResponse_Offset) int {
	return cmp.Or(bytes.Compare(a.GetGroup(), b.GetGroup()), cmp.Compare(a.GetPartition(), b.GetPartition()))
}

// settle ends the transactions that are open at the end of a log of group.Topic. If it aborts one, it returns the
// losses of txn.Topic, which may have had a decision to commit.
func (s *source) settle(ctx context.Context, r *replay[*offsets]) (lost *lossError, _ error) {
	for id, open := range r.state.pending {
		known, err := s.transactions.get(ctx)
		if err != nil {
			return nil, err
		}
		commit := known.commits(open.producer, group.Topic, r.log)
		if !commit {
			lost = &known.lost
		}
		r.state.end(id, commit)
	}
	return lost, nil
}

// offsets is the coordinatorState of a partition of group.Topic, for some topics. As in the coordinator, the last
// record in the log wins, whatever the order of the transaction markers.
type offsets struct {
	topics    map[string]bool
	committed map[offsetKey]offset
	pending   map[int64]pendingOffsets // by producer id
}

type offsetKey struct {
	group string
	group.TopicPartition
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

func newOffsets(topics map[string]bool) *offsets {
	return &offsets{topics: topics, committed: map[offsetKey]offset{}, pending: map[int64]pendingOffsets{}}
}

func (s *offsets) apply(b record.Batch, r record.Record) error {
	key, err := group.ParseKey(r.Key)
	if err != nil || key.Kind != group.KeyOffset || !s.topics[key.Topic] {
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
	into[offsetKey{key.Group, group.TopicPartition{Topic: key.Topic, Partition: key.Partition}}] = o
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

// skip aborts the open transactions, as the download of the log does.
func (s *offsets) skip() { clear(s.pending) }

// restoredOffset is the offset with which a group continues after a restore.
type restoredOffset struct {
	group string
	group.Committed
	// lowered is set if the group had passed the end of a partition with an earlier state, and continues at that end.
	lowered bool
}

// list returns the offsets for the partitions of a point, sorted by group, topic and partition.
func (s *offsets) list(c *contents) (list []restoredOffset) {
	for key, o := range s.committed {
		t := c.image.TopicByName(key.Topic)
		l := c.Log(t.ID, key.Partition)
		if o.NeedsImportedID() {
			o.TopicID = c.image.ImportedID(key.Topic)
		}
		if o.deleted || l == nil || o.TopicID != (metadata.ID{}) && o.TopicID != t.ID {
			continue
		}
		restored := restoredOffset{group: key.group, Committed: o.Committed, lowered: l.Stale && o.Offset > l.End}
		restored.TopicPartition = key.TopicPartition
		if restored.lowered {
			restored.Offset, restored.LeaderEpoch = l.End, -1
		}
		list = append(list, restored)
	}
	slices.SortFunc(list, func(a, b restoredOffset) int {
		return cmp.Or(strings.Compare(a.group, b.group), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}
