package group

import (
	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Delete handles DeleteGroups for one group: tombstones in one batch delete its offsets and the group itself. A group with
// members, or with members that are joining, stays. A later commit makes a new group. Member ids that were given out and not
// used yet become invalid.
func (m *Machine) Delete(now coordinator.Now, id string, answer func(error)) coordinator.Result {
	if s := m.shareGroup(id); s != nil && s.Len() == 0 {
		return s.delete(now, answer)
	}
	res := coordinator.Result{Key: id}
	replyError(answer, m.delete(id, &res), &res)
	return res
}

func (m *Machine) delete(id string, res *coordinator.Result) error {
	g := m.groups[id]
	switch {
	case g == nil:
		return ErrGroupNotFound
	case !g.empty():
		return ErrNonEmptyGroup
	}
	records := make([]coordinator.Record, 0, len(g.offsets)+1)
	for _, c := range g.sortedOffsets(nil) {
		records = append(records, offsetTombstone(id, c.TopicPartition))
	}
	for _, tp := range g.pendingPartitions() {
		if _, committed := g.offsets[tp]; !committed {
			records = append(records, offsetTombstone(id, tp))
		}
	}
	own := g.tombstones()
	if len(own) == 0 && len(records) > 0 { // after an export, Kafka would otherwise list the group again
		own = append(own, groupTombstone(id))
	}
	records = append(records, own...)
	if res.Records = m.fitting(records); len(res.Records) < len(records) {
		return ErrDeletionUnfinished
	}
	for member := range g.pendingJoin {
		g.removePending(member)
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{sessionTimer, id, member}, After: -1})
	}
	m.o.Logger.Info("deleted group", "group", id, "offsets", len(g.offsets))
	m.dropIfUnused(g) // nothing of it was in the log
	return nil
}

// DeleteOffsets handles an OffsetDelete. If a member is subscribed to the topic, the offsets stay: the member would commit them
// again, or start from elsewhere after the next rebalance. If the protocol type is not "consumer", the topics of the members
// are not known, and all offsets stay while the group has members.
func (m *Machine) DeleteOffsets(_ coordinator.Now, groupID string, partitions []TopicPartition, answer func(CommitAnswer)) coordinator.Result {
	res := coordinator.Result{Key: groupID}
	a := m.deleteOffsets(groupID, partitions, &res)
	replyCommit(&res, a, answer)
	return res
}

func (m *Machine) deleteOffsets(groupID string, partitions []TopicPartition, res *coordinator.Result) CommitAnswer {
	if groupID == "" {
		return CommitAnswer{Err: ErrInvalidGroupID}
	}
	g := m.groups[groupID]
	switch {
	case g == nil, g.types[Share] != nil:
		return CommitAnswer{Err: errNotOfType(g, Consumer)}
	case g.state != Empty && g.protocolType != consumerProtocol:
		return CommitAnswer{Err: ErrNonEmptyGroup}
	}
	a := CommitAnswer{Errs: make([]error, len(partitions)), Found: make([]bool, len(partitions))}
	topics, known := g.subscribedTopics()
	for i, tp := range partitions {
		if _, subscribed := topics[tp.Topic]; !g.empty() && (subscribed || !known) {
			a.Errs[i] = ErrSubscribed
			continue
		}
		_, committed := g.offsets[tp]
		a.Found[i] = committed || g.hasPending(tp)
		if a.Found[i] {
			res.Records = append(res.Records, offsetTombstone(groupID, tp))
		}
	}
	return a
}
