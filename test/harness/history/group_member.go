package history

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupProtocol is the part of a member that differs between the protocols.
type groupProtocol interface {
	// heartbeat joins the group or stays in it, and updates what the member owns.
	heartbeat(ctx context.Context)
	leave(ctx context.Context)
}

// groupMember is one incarnation of a member.
type groupMember struct {
	*groupWorkload
	coordinatorClient
	group *churningGroup
	slot  int

	id       string
	instance *string
	epoch    int32 // or the generation
	owned    map[partition]*tenure
}

// live runs the member until it leaves or crashes. It counts accepted commits as event.
func (m *groupMember) live(ctx context.Context, protocol groupProtocol, event string) {
	defer m.own(ctx, nil)
	for ctx.Err() == nil {
		protocol.heartbeat(ctx)
		m.pause(ctx, groupHeartbeat/2+rand.N(groupHeartbeat))
		stalled := m.oneIn(100)
		if stalled {
			m.pause(ctx, groupSession+rand.N(groupSession))
		}
		if len(m.owned) > 0 {
			if err := m.commit(ctx); err == nil {
				m.count(event)
			} else if stalled && isFenced(err) {
				m.count(zombieRejected)
			}
		}
		if m.oneIn(20) {
			if !m.oneIn(4) {
				protocol.leave(ctx)
			}
			return
		}
	}
}

// loses decides whether the member ignores a response, as if the connection had broken.
func (m *groupMember) loses() bool {
	lost := m.oneIn(8)
	if lost {
		m.count(lostResponse)
	}
	return lost
}

func isFenced(err error) bool {
	return slices.Contains([]error{kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch, kerr.IllegalGeneration}, err)
}

// own replaces the member's partitions. It fetches the offsets of new ones from the broker that has assigned them.
func (m *groupMember) own(ctx context.Context, partitions []partition) {
	m.claim(claim{})
	maps.DeleteFunc(m.owned, func(p partition, _ *tenure) bool { return !slices.Contains(partitions, p) })
	added := slices.DeleteFunc(partitions, func(p partition) bool { return m.owned[p] != nil })
	for _, p := range added {
		m.owned[p] = m.group.history.assigned(m.id, p)
	}
	for _, p := range added {
		c := offsetClient{broker: m.coordinator, group: m.group.name, topic: p.topic, topicID: m.topicIDs[p.topic], partition: p.index}
		offset, err := c.fetch(ctx)
		if err != nil {
			return
		}
		m.owned[p].resumed = &offset
	}
}

func (m *groupMember) claim(c claim) {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	m.group.claims[m.slot] = c
}

// commit commits a new offset for all partitions of the member.
func (m *groupMember) commit(ctx context.Context) error {
	calm, partitions := m.calm.Load(), slices.Collect(maps.Keys(m.owned))
	offset := m.group.history.committing(slices.Collect(maps.Values(m.owned))...)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.InstanceID, req.Generation = m.group.name, m.id, m.instance, m.epoch
	for topic, indexes := range byTopic(partitions) {
		t := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: m.topicIDs[topic]}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: i, Offset: offset, LeaderEpoch: -1})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, m)
	if err != nil {
		return err
	}
	var errs []error
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			errs = append(errs, m.errorFor(p.ErrorCode))
		}
	}
	switch errs = slices.Compact(errs); {
	case len(errs) != 1:
		return errors.New("the partitions have different outcomes")
	case isFenced(errs[0]):
		m.group.history.rejected(offset)
	case errs[0] == nil:
		m.told(func() { m.group.history.accepted(offset) })
		if calm {
			m.claim(claim{m.epoch, partitions})
		}
	}
	return errs[0]
}

func byTopic(partitions []partition) map[string][]int32 {
	topics := map[string][]int32{}
	for _, p := range partitions {
		topics[p.topic] = append(topics[p.topic], p.index)
	}
	return topics
}
