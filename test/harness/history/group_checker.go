package history

import (
	"fmt"
	"slices"
	"sync"
)

const (
	twoOwners     anomaly = "two owners"     // two members of a group owned a partition at the same time
	lostCommit    anomaly = "lost commit"    // an acknowledged offset was replaced by an earlier one
	phantomCommit anomaly = "phantom commit" // an offset was returned that was rejected or never sent
)

// tick is a moment on the logical clock of a groupHistory. Fake time cannot order simultaneous events.
type tick int64

// tenure is a member's uninterrupted ownership of a partition. Only an accepted commit proves that it lasts: a member
// does not notice its removal immediately, and a replaced coordinator may still respond to heartbeats.
type tenure struct {
	partition
	member  string
	from    tick   // the member received the assignment
	until   tick   // it sent its last accepted commit; 0 if there is none
	resumed *int64 // the offset that it fetched first; nil if that failed
}

// groupCommit is a commit for some partitions. Its offset is the tick at which it was sent.
type groupCommit struct {
	tenures      []*tenure
	acknowledged tick // 0 if it was not
	rejected     bool // false also if the outcome is unknown
}

// groupHistory records what the members of one group owned and committed.
type groupHistory struct {
	mu      sync.Mutex
	now     tick
	tenures []*tenure // ordered by from
	commits map[int64]*groupCommit
}

func (h *groupHistory) assigned(member string, p partition) *tenure {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now++
	t := &tenure{partition: p, member: member, from: h.now}
	h.tenures = append(h.tenures, t)
	return t
}

// committing records that a commit is about to be sent, and returns its offset.
func (h *groupHistory) committing(tenures ...*tenure) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.commits == nil {
		h.commits = map[int64]*groupCommit{}
	}
	h.now++
	h.commits[int64(h.now)] = &groupCommit{tenures: tenures}
	return int64(h.now)
}

func (h *groupHistory) accepted(offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now++
	h.commits[offset].acknowledged = h.now
	for _, t := range h.commits[offset].tenures {
		t.until = tick(offset)
	}
}

func (h *groupHistory) rejected(offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.commits[offset].rejected = true
}

// check returns the anomalies. The members must have exited. final has the group's offsets, with -1 for none.
func (h *groupHistory) check(final map[partition]int64) (found []finding) {
	longest := map[partition]*tenure{}
	for _, t := range h.tenures {
		if t.until == 0 {
			continue
		}
		if earlier := longest[t.partition]; earlier != nil && earlier.until > t.from {
			found = append(found, finding{twoOwners, fmt.Sprintf("%v belonged to %s in ticks %d to %d, and to %s in ticks %d to %d",
				t.partition, earlier.member, earlier.from, earlier.until, t.member, t.from, t.until)})
		}
		if earlier := longest[t.partition]; earlier == nil || earlier.until < t.until {
			longest[t.partition] = t
		}
		if t.resumed != nil {
			found = append(found, h.checkResumed(t)...)
		}
	}
	for p, offset := range final {
		found = append(found, h.checkResumed(&tenure{partition: p, member: "the final check", from: h.now + 1, resumed: &offset})...)
	}
	return found
}

// checkResumed compares the offset at which a tenure began with the commits of the previous owners.
func (h *groupHistory) checkResumed(t *tenure) []finding {
	includes := func(c *groupCommit) bool {
		return slices.ContainsFunc(c.tenures, func(o *tenure) bool { return o.partition == t.partition })
	}
	switch c := h.commits[*t.resumed]; {
	case *t.resumed < 0:
	case c == nil || c.rejected || !includes(c):
		return []finding{{phantomCommit, fmt.Sprintf("%s fetched offset %d of %v", t.member, *t.resumed, t.partition)}}
	case c.acknowledged == 0:
		return nil // a commit without a response may be applied after later ones
	}
	for offset, c := range h.commits {
		// A member that rejoins at a replaced coordinator can miss its own commits.
		if offset > *t.resumed && c.acknowledged != 0 && c.acknowledged < t.from && includes(c) && c.tenures[0].member != t.member {
			return []finding{{lostCommit, fmt.Sprintf("%s fetched offset %d of %v after %s had committed %d",
				t.member, *t.resumed, t.partition, c.tenures[0].member, offset)}}
		}
	}
	return nil
}

// claim is the epoch and the partitions of a member's last accepted commit.
type claim struct {
	epoch      int32
	partitions []partition
}

// stable reports whether all members are in one epoch and share the partitions evenly.
func stable(claims []claim, partitions int) bool {
	owned, total := map[partition]bool{}, 0
	for _, c := range claims {
		if c.epoch != claims[0].epoch || len(c.partitions) < partitions/len(claims) {
			return false
		}
		for _, p := range c.partitions {
			owned[p] = true
			total++
		}
	}
	return len(owned) == partitions && total == partitions
}
