package group

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// After ErrUnknownMember, Java's consumer forgets its epoch, but still commits the records that it is processing. An empty group
// accepts commits without an epoch. After a failover, that would replace the copied offset with the position on the former
// source, and skip the input whose results were lost. A consumer that assigns its partitions itself can send a member ID too,
// so only the fenced members are rejected.

const (
	// fencedFor is longer than the default of max.poll.interval.ms. It is finite because a fenced consumer can later assign partitions manually.
	fencedFor = time.Hour
	maxFenced = 10_000
)

// fencedMembers has the time of each member's rejection. The keys are digests, because clients choose the IDs.
type fencedMembers map[[sha256.Size]byte]time.Time

func fencedKey(group, member string) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%d %s%s", len(group), group, member))
}

// trackFenced is called for each heartbeat of a consumer or streams group. Without a mirror, groups behave as in Kafka.
func (m *Machine) trackFenced(now coordinator.Now, group, member string, epoch int32, isMember bool) {
	switch {
	case epoch == membership.JoinEpoch:
		delete(m.fenced, fencedKey(group, member))
	case epoch > 0 && !isMember && m.o.Mirrored != nil && m.o.Mirrored():
		if m.fenced == nil || len(m.fenced) >= maxFenced {
			m.fenced = fencedMembers{}
		}
		m.fenced[fencedKey(group, member)] = now.Time
	}
}

// isFenced reports whether a commit without an epoch is from a member that has yet to rejoin.
func (m *Machine) isFenced(now coordinator.Now, req *CommitRequest) bool {
	if len(m.fenced) == 0 || req.Generation >= 0 || req.MemberID == "" {
		return false
	}
	since, found := m.fenced[fencedKey(req.Group, req.MemberID)]
	return found && now.Time.Sub(since) < fencedFor
}
