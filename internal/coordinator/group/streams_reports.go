package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
)

const (
	maxDescriptionBytes = 8 << 20
	// solicitInterval is how long a group waits for a topology description before it asks another member.
	solicitInterval = 30 * time.Second
)

// TaskOffsets is how far a member has restored the state of its tasks, and where their changelogs end.
type TaskOffsets struct{ Restored, End []streams.TaskOffset }

func (o TaskOffsets) bytes() (n int) {
	const perTask = 48
	for _, list := range [][]streams.TaskOffset{o.Restored, o.End} {
		for _, task := range list {
			n += perTask + len(task.Subtopology)
		}
	}
	return n
}

// streamsReports holds what the members of a streams group report outside the log. The group works without
// it, so a report that does not fit into the account is dropped.
type streamsReports struct {
	account *Account
	charged int

	offsets map[string]TaskOffsets // by member id

	description      *kmsg.TopologyDescription
	descriptionBytes int
	described        bool // the running application has sent its description
	nextSolicit      time.Time
}

// charge changes the account by n bytes, unless that would exceed its limit.
func (r *streamsReports) charge(n int) bool {
	if n > 0 && r.account.bytes.Load()+int64(n) > r.account.maxBytes {
		return false
	}
	r.account.bytes.Add(int64(n))
	r.charged += n
	return true
}

func (r *streamsReports) release() { r.charge(-r.charged) }

// setOffsets replaces the lists that are not nil.
func (r *streamsReports) setOffsets(memberID string, o TaskOffsets) {
	old := r.offsets[memberID]
	switch {
	case o.Restored == nil && o.End == nil:
		return
	case o.Restored == nil:
		o.Restored = old.Restored
	case o.End == nil:
		o.End = old.End
	}
	if r.dropOffsets(memberID); r.charge(o.bytes()) {
		if r.offsets == nil {
			r.offsets = map[string]TaskOffsets{}
		}
		r.offsets[memberID] = o
	}
}

func (r *streamsReports) dropOffsets(memberID string) {
	r.charge(-r.offsets[memberID].bytes())
	if delete(r.offsets, memberID); len(r.offsets) == 0 {
		r.offsets = nil // a map never shrinks
	}
}

// solicit reports whether a response should request the topology description.
func (r *streamsReports) solicit(now coordinator.Now) bool {
	if r.described || now.Time.Before(r.nextSolicit) {
		return false
	}
	r.nextSolicit = now.Time.Add(solicitInterval)
	return true
}

// outdateDescription requests the description again. An application can change its processors between two
// runs without changing its topics.
func (r *streamsReports) outdateDescription() { r.described, r.nextSolicit = false, time.Time{} }

// DescriptionUpdate is a StreamsGroupTopologyDescriptionUpdate: the application's processors and stores, which
// the broker only passes on to admin clients.
type DescriptionUpdate struct {
	Group, MemberID string
	TopologyEpoch   int32
	Description     *kmsg.TopologyDescription
	Bytes           int // the estimated memory of Description
}

// UpdateTopologyDescription keeps a streams group's topology description until the shard is unloaded.
func (m *Machine) UpdateTopologyDescription(_ coordinator.Now, u DescriptionUpdate, answer coordinator.Reply) coordinator.Result {
	var err error
	switch s := m.streamsGroup(u.Group); {
	case u.Group == "" || u.MemberID == "":
		err = fmt.Errorf("%w: the group id or the member id is empty", ErrInvalidRequest)
	case s == nil:
		err = errNotOfType(m.groups[u.Group], Streams)
	case s.Member(u.MemberID) == nil:
		err = ErrUnknownMember
	case u.TopologyEpoch != s.topology.Epoch:
		err = fmt.Errorf("%w: the group has topology epoch %d, not %d", ErrInvalidRequest, s.topology.Epoch, u.TopologyEpoch)
	default:
		err = s.reports.setDescription(u)
	}
	res := coordinator.Result{Key: u.Group, Reads: true}
	replyError(answer, err, &res)
	return res
}

func (r *streamsReports) setDescription(u DescriptionUpdate) error {
	switch {
	case u.Bytes > maxDescriptionBytes:
		r.described = true // another member's would be as large
		return fmt.Errorf("%w: it needs more than %d MiB of memory", ErrDescriptionRejected, maxDescriptionBytes>>20)
	case !r.charge(u.Bytes - r.descriptionBytes):
		return fmt.Errorf("%w: the coordinator has reached its limit of member memory", ErrDescriptionRejected)
	}
	r.description, r.descriptionBytes, r.described = u.Description, u.Bytes, true
	return nil
}
