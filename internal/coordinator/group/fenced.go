package group

import (
	"cmp"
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
// lost. So such a member cannot commit until it has acknowledged an assignment here, which happens only in a poll from version 4.3
// on, and has read its offsets. Either step can come first.

const (
	// fencedFor is finite because a fenced consumer can later assign partitions manually.
	fencedFor = time.Hour
	// fetchWithin is the wait for the offsets to be read after an acknowledgment. A member that seeks never reads them.
	fetchWithin = 5 * time.Second
	maxFences   = 10_000
)

// fence is what a coordinator knows about the origin of a member's positions.
type fence struct {
	liftedAt     time.Time // from then on, its positions are from this cluster
	fetched      bool      // it has read its offsets since its rejoin
	withEpoch    time.Time // the end for commits after a rejoin
	withoutEpoch time.Time // the end for other commits; the first of them sets it
}

// fenceKey is a digest, because clients choose the IDs.
type fenceKey [sha256.Size]byte

func fenceKeyOf(group, member string) fenceKey {
	return sha256.Sum256(fmt.Appendf(nil, "%d %s%s", len(group), group, member))
}

func (m *Machine) setFence(key fenceKey, f fence) {
	if m.fences == nil || len(m.fences) >= maxFences {
		m.fences = map[fenceKey]fence{}
	}
	m.fences[key] = f
}

// trackFence is called for each heartbeat of a consumer or streams group. polled is set if the heartbeat shows that the member
// has dropped its old positions. Without a mirror, groups behave as in Kafka.
func (m *Machine) trackFence(now coordinator.Now, s *Sender, isMember, polled bool) {
	joins := s.Epoch == membership.JoinEpoch
	if isMember && !joins && !polled || s.Epoch < 0 || m.o.Mirrored == nil || !m.o.Mirrored() {
		return
	}
	key := fenceKeyOf(s.Group, s.MemberID)
	f, known := m.fences[key]
	switch {
	case !joins && !isMember:
		f = fence{}
	case !known || polled && (f.fetched || joins):
		f = fence{liftedAt: now.Time}
	case polled:
		f.liftedAt = cmp.Or(f.liftedAt, now.Time.Add(fetchWithin))
	default: // it leaves the group unless it polls within this time
		f.withEpoch = now.Time.Add(s.RebalanceTimeout)
	}
	m.setFence(key, f)
}

// trackFetch is called when a member reads its offsets.
func (m *Machine) trackFetch(now coordinator.Now, group, member string) {
	if len(m.fences) == 0 {
		return
	}
	key := fenceKeyOf(group, member)
	f, known := m.fences[key]
	if !known {
		return
	}
	f.fetched = true
	if now.Time.Before(f.liftedAt) {
		f.liftedAt = now.Time
	}
	m.fences[key] = f
}

// isFenced reports whether a commit may have a position from the former source. Other clients than Java's discard their
// positions when they are fenced, and can send a member ID although they assign their partitions manually.
func (m *Machine) isFenced(now coordinator.Now, req *CommitRequest) bool {
	if !req.FromJava || req.ClassicOnly || req.MemberID == "" || req.Generation >= 0 && len(m.fences) == 0 {
		return false
	}
	if !slices.ContainsFunc(req.Offsets, func(o Offset) bool { return m.advancesAfterFailover(now, req.Group, o) }) {
		return false
	}
	key := fenceKeyOf(req.Group, req.MemberID)
	f := m.fences[key]
	switch {
	case !f.liftedAt.IsZero() && !now.Time.Before(f.liftedAt):
		return false
	case req.Generation >= 0:
		return now.Time.Before(f.withEpoch)
	case f.withoutEpoch.IsZero(): // it is unknown if it has exceeded max.poll.interval.ms, or if the coordinator has changed
		f.withoutEpoch = now.Time.Add(fencedFor)
		m.setFence(key, f)
	}
	return now.Time.Before(f.withoutEpoch)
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
