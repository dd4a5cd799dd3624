package group

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
)

// StartOffsets are offsets by topic and partition.
type StartOffsets map[consumer.TopicID]map[int32]int64

// ResetShare handles AlterShareGroupOffsets: it replaces the delivery state of partitions of an empty share group, and
// creates the group if necessary. A member that joins meanwhile receives those partitions afterward.
func (m *Machine) ResetShare(now coordinator.Now, id string, offsets StartOffsets, answer func(error)) coordinator.Result {
	s, err := m.emptyShareGroup(id)
	var creation []coordinator.Record
	if id != "" && m.groups[id] == nil {
		s, err = newShareGroup(m, id), nil
		creation = s.firstRecords(now, 1)
	}
	if err != nil || len(offsets) == 0 {
		return reject(id, err, answer)
	}
	next, view := s.ledger.Clone(), m.o.View()
	for topicID, partitions := range offsets {
		topic, exists := view.TopicByID(topicID)
		if !exists {
			return reject(id, coordinator.ErrLoading, answer) // the topic was just created or deleted
		}
		if t := next.Topics[topicID]; next.DeletesGroup || t != nil && t.Deleting {
			return reject(id, ErrDeletingState, answer)
		}
		next.Reset(topic, partitions, m.epochBounds(topicID, partitions))
	}
	return s.administer(now, next, answer, creation...)
}

// epochBounds returns the ledger.Topic.EpochBounds of a reset that is requested now.
func (m *Machine) epochBounds(topic consumer.TopicID, offsets map[int32]int64) map[int32]int32 {
	if m.o.EpochBound == nil {
		return nil
	}
	bounds := map[int32]int32{}
	for p := range offsets {
		bounds[p] = m.o.EpochBound(topic, p)
	}
	return bounds
}

// DeleteShareOffsets handles DeleteShareGroupOffsets: it deletes the delivery state of topics of an empty share group.
// found has the topics with state. Their deletion may complete even if there is an error.
func (m *Machine) DeleteShareOffsets(
	now coordinator.Now, id string, topics []consumer.TopicID, answer func(found []consumer.TopicID, err error),
) coordinator.Result {
	var found []consumer.TopicID
	reply := func(err error) { answer(found, err) }
	s, err := m.emptyShareGroup(id)
	if err != nil {
		return reject(id, err, reply)
	}
	next := s.ledger.Clone()
	found = slices.DeleteFunc(slices.Clone(topics), func(topic consumer.TopicID) bool { return !next.Delete(topic) })
	if len(found) == 0 {
		return reject(id, nil, reply)
	}
	return s.administer(now, next, reply)
}

// delete deletes all delivery state of an empty group, and then the group.
func (s *shareGroup) delete(now coordinator.Now, answer func(error)) coordinator.Result {
	next := s.ledger.Clone()
	next.DeletesGroup = true
	for topic := range next.Topics {
		next.Delete(topic)
	}
	return s.administer(now, next, answer)
}

func (m *Machine) emptyShareGroup(id string) (*shareGroup, error) {
	switch s := m.shareGroup(id); {
	case id == "":
		return nil, ErrInvalidGroupID
	case s == nil:
		return nil, errNotOfType(m.groups[id], Share)
	case s.Len() > 0:
		return nil, ErrNonEmptyGroup
	default:
		return s, nil
	}
}

// administer writes the intent of an admin request, and responds when it is carried out. If s is only a draft, creation
// has the records that create the group.
func (s *shareGroup) administer(now coordinator.Now, next *ledger.Ledger, answer func(error), creation ...coordinator.Record) coordinator.Result {
	res := coordinator.Result{Key: s.id}
	if err := s.intend(now, next, &res); err != nil {
		return reject(s.id, err, answer)
	}
	res.Records = append(creation, res.Records...)
	res.Then = append(res.Then, func(now coordinator.Now) coordinator.Result {
		stored := s.m.shareGroup(s.id)
		stored.attempts.waiting = append(stored.attempts.waiting, answer)
		return stored.advanceState(now)
	})
	return res
}

// SharePartitions returns the partitions of a share group that have delivery state. The caller must not modify the lists.
func (m *Machine) SharePartitions(id string, answer func(consumer.Set, error)) coordinator.Result {
	return readModern(m, id, Share, answer, func(s *shareGroup) consumer.Set { return s.ledger.Initialized() })
}
