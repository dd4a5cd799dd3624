package group

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// With the consumer and streams protocols, Java's client still commits the records that it is processing after it has lost its
// membership. It sends no epoch then, which an empty group accepts, or the epoch of a rejoin in the background. After a failover,
// such a commit would replace the copied offset with the position on the former source, and skip the input whose results were
// lost. So a fenced member cannot commit until it has read its offsets here.

const (
	// fencedFor is longer than the default of max.poll.interval.ms. It is finite because a fenced consumer can later assign partitions manually.
	fencedFor = time.Hour
	maxFenced = 10_000
)

// fencedMembers has the end of each member's fence. The keys are digests, because clients choose the IDs.
type fencedMembers map[[sha256.Size]byte]time.Time

func fencedKey(group, member string) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%d %s%s", len(group), group, member))
}

func (m *Machine) fence(now coordinator.Now, key [sha256.Size]byte) {
	if m.fenced == nil || len(m.fenced) >= maxFenced {
		m.fenced = fencedMembers{}
	}
	m.fenced[key] = now.Time.Add(fencedFor)
}

// trackFenced is called for each heartbeat of a consumer or streams group. Without a mirror, groups behave as in Kafka.
// A member that seeks never reads its offsets, so a fence also ends afterJoin after the rejoin.
func (m *Machine) trackFenced(now coordinator.Now, s *Sender, isMember bool, afterJoin time.Duration) {
	switch {
	case s.Epoch == membership.JoinEpoch:
		key := fencedKey(s.Group, s.MemberID)
		if now.Time.Before(m.fenced[key]) {
			m.fenced[key] = now.Time.Add(afterJoin)
		}
	case s.Epoch > 0 && !isMember && m.o.Mirrored != nil && m.o.Mirrored():
		m.fence(now, fencedKey(s.Group, s.MemberID))
	}
}

// liftFence is called when a member reads its offsets.
func (m *Machine) liftFence(group, member string) {
	if len(m.fenced) > 0 {
		delete(m.fenced, fencedKey(group, member))
	}
}

// isFenced reports whether a commit may have a position from the former source. Other clients than Java's discard their
// positions when they are fenced, and can send a member ID although they assign their partitions manually.
func (m *Machine) isFenced(now coordinator.Now, req *CommitRequest) bool {
	if !req.FromJava || req.ClassicOnly || req.MemberID == "" || req.Generation >= 0 && len(m.fenced) == 0 {
		return false
	}
	if !slices.ContainsFunc(req.Offsets, func(o Offset) bool { return m.advancesAfterFailover(now, req.Group, o) }) {
		return false
	}
	key := fencedKey(req.Group, req.MemberID)
	if _, known := m.fenced[key]; !known && req.Generation < 0 { // it has exceeded max.poll.interval.ms, or another coordinator has fenced it
		m.fence(now, key)
	}
	return now.Time.Before(m.fenced[key])
}

// advancesAfterFailover reports whether an offset advances a group in a partition that was failed over. That applies until
// the group has committed there for a while, because its members arrive separately.
func (m *Machine) advancesAfterFailover(now coordinator.Now, group string, o Offset) bool {
	if m.o.FailoverPoint == nil {
		return false
	}
	tp := TopicPartition{o.Topic, o.Partition}
	point, failedOver := m.o.FailoverPoint(tp)
	c, exists := m.latestOffsets(group)[tp]
	if !failedOver || !exists {
		return failedOver
	}
	if point.follows(&c) {
		return o.Offset > min(c.Offset, point.Offset)
	}
	resumed := point.Millis
	if c.Replaced != nil {
		resumed = max(resumed, c.Replaced.firstCommit())
	}
	return o.Offset > c.Offset && now.Millis-resumed < fencedFor.Milliseconds()
}
