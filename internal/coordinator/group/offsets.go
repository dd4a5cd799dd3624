package group

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

// Commit handles an OffsetCommit or a TxnOffsetCommit.
func (m *Machine) Commit(now coordinator.Now, req CommitRequest, answer func(CommitAnswer)) coordinator.Result {
	res := coordinator.Result{Key: req.Group}
	a := m.commit(now, req, &res)
	replyCommit(&res, a, answer)
	return res
}

func (m *Machine) commit(now coordinator.Now, req CommitRequest, res *coordinator.Result) CommitAnswer {
	g := m.groups[req.Group]
	if err := m.mayCommit(g, req); err != nil {
		return CommitAnswer{Err: err}
	}
	if m.isFenced(now, &req) {
		return CommitAnswer{Err: ErrUnknownMember}
	}
	if g != nil {
		if mb := g.members[req.MemberID]; mb != nil {
			g.renewSession(now, mb, mb.session, res) // a commit renews the session as a heartbeat does
		}
	}
	a := CommitAnswer{Errs: make([]error, len(req.Offsets))}
	size := 0
	for i, o := range req.Offsets {
		if javaLength(o.Metadata) > m.o.MaxMetadata {
			a.Errs[i] = ErrMetadataTooLarge
			continue
		}
		c := Committed{
			TopicPartition: TopicPartition{o.Topic, o.Partition}, TopicID: o.TopicID,
			Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata,
			CommitMillis: now.Millis, ExpireMillis: -1,
		}
		m.markMirrored(req.Group, &c, req.RetentionMillis >= 0)
		if req.RetentionMillis >= 0 && c.Replaced == nil { // the record with an expiry time has no room for tags
			c.ExpireMillis = now.Millis + req.RetentionMillis
		}
		if !m.o.Account.allowsOffset(g, c, size, &req) {
			a.Errs[i] = m.refuseOffset(now, req.Group)
			continue
		}
		size += c.bytes()
		rec := OffsetRecord(req.Group, c)
		rec.Transaction = req.Transaction
		res.Records = append(res.Records, rec)
	}
	m.o.Metrics.commits.Add(float64(len(res.Records)))
	return a
}

// replyCommit adds the answer to a change of offsets, for when it is committed.
func replyCommit(res *coordinator.Result, a CommitAnswer, answer func(CommitAnswer)) {
	res.Replies = append(res.Replies, func(err error) {
		if err != nil {
			a = CommitAnswer{Err: err, Found: a.Found}
		}
		answer(a)
	})
}

// mayCommit returns an error if the request may not commit offsets for the group, which may be nil. A commit without a
// generation is for a group without members. It comes from an admin client, or a consumer that assigns its partitions itself.
func (m *Machine) mayCommit(g *group, req CommitRequest) error {
	switch {
	case g == nil && req.Generation < 0:
		return nil
	case g == nil:
		return m.errNoGroup(g, Consumer)
	case g.types[Share] != nil:
		return g.types[Share].mayCommit(&req)
	case req.Generation < 0 && g.empty():
		return nil
	case req.Transaction != nil && req.Generation < 0 && req.MemberID == "" && req.InstanceID == nil:
		return nil // a producer before KIP-447 does not know its consumer's membership
	case g.modern() != nil:
		return g.modern().mayCommit(&req)
	}
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	switch {
	case req.Generation != g.generation:
		return ErrIllegalGeneration
	case g.state == CompletingRebalance && req.Transaction == nil: // producers treat that error as fatal
		// The member has its new generation but not its new assignment, so its partitions may belong to another member.
		return ErrRebalanceInProgress
	}
	return nil
}

// Fetch handles an OffsetFetch of one group. A partition without a committed offset, or a group that does not exist,
// gets offset -1. The response waits for the group's commits in flight, and omits them if they stall.
func (m *Machine) Fetch(now coordinator.Now, req FetchRequest, answer func(FetchAnswer)) coordinator.Result {
	if state := m.groups[req.Group].modern(); state != nil && req.Member != nil {
		if err := state.mayFetch(*req.Member); err != nil {
			return reject(req.Group, err, func(err error) { answer(FetchAnswer{Err: err}) })
		}
		m.trackFetch(now, req.Group, req.Member.ID)
	}
	a := m.fetch(req, m.latestOffsets(req.Group))
	reply := func(err error) {
		// The offsets before an uncommitted marker are not stable: their transaction may have been acknowledged.
		if errors.Is(err, coordinator.ErrUncommitted) && !(req.RequireStable && m.uncommitted(req.Group).endsPending()) {
			if offsets, known := m.committedOffsets(req.Group); known {
				a, err = m.fetch(req, offsets), nil
			}
		}
		if err != nil {
			a = FetchAnswer{Err: err}
		}
		answer(a)
	}
	noWait := !m.uncommitted(req.Group).hasOffsets()
	return coordinator.Result{Key: req.Group, Reads: true, NoWait: noWait, Replies: []coordinator.Reply{reply}}
}

func (m *Machine) fetch(req FetchRequest, offsets map[TopicPartition]Committed) FetchAnswer {
	a := FetchAnswer{Offsets: selectOffsets(req, offsets)}
	for i := range a.Offsets {
		m.limitToFailover(&a.Offsets[i])
	}
	if req.RequireStable {
		a.Unstable = m.groups[req.Group].unstable(a.Offsets)
	}
	return a
}

func selectOffsets(req FetchRequest, offsets map[TopicPartition]Committed) []Committed {
	if req.All {
		return sortOffsets(offsets, nil)
	}
	selected := make([]Committed, len(req.Partitions))
	for i, tp := range req.Partitions {
		c, ok := offsets[tp]
		if !ok {
			c = Committed{TopicPartition: tp, Offset: -1, LeaderEpoch: -1, ExpireMillis: -1}
		}
		selected[i] = c
	}
	return selected
}

// DeletedTopic is a topic that is there no more.
type DeletedTopic struct {
	Name string
	ID   [16]byte
}

// TopicsDeleted removes the committed offsets of topics that have been deleted.
// Offsets that name another topic id belong to a later topic of that name and stay.
func (m *Machine) TopicsDeleted(_ coordinator.Now, topics ...DeletedTopic) coordinator.Result {
	res := coordinator.Result{Then: m.settleShareGroups()} // an empty group does not watch its topics
	for _, t := range topics {
		delete(m.failbacks, t.Name) // a new topic of that name repeats the epochs
	}
	m.forget(topics, &res)
	return res
}

func (m *Machine) forget(topics []DeletedTopic, res *coordinator.Result) {
	gone := make(map[DeletedTopic]DeletedTopic, 2*len(topics))
	for _, t := range topics {
		gone[t], gone[DeletedTopic{Name: t.Name}] = t, t // some offsets have no id
	}
	size, left := 0, map[DeletedTopic]bool{}
	for _, groupID := range m.sorted() {
		for _, c := range m.groups[groupID].sortedOffsets(func(c *Committed) bool { _, ok := gone[DeletedTopic{c.Topic, c.TopicID}]; return ok }) {
			if m.groups[groupID].hasPending(c.TopicPartition) {
				continue // the tombstone would also delete the pending offset, which may be of a later topic
			}
			rec := offsetTombstone(groupID, c.TopicPartition)
			size += coordinator.Size([]coordinator.Record{rec})
			if !m.full(size) {
				res.Records = append(res.Records, rec)
			} else {
				left[gone[DeletedTopic{c.Topic, c.TopicID}]] = true
			}
		}
	}
	m.deleted = slices.DeleteFunc(m.deleted, func(t DeletedTopic) bool { return gone[t] == t })
	if len(left) > 0 { // the timer deletes the rest with the next batch
		m.deleted = append(m.deleted, slices.Collect(maps.Keys(left))...)
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: deletionTimer}})
	}
}

// clockTolerance is how far the wall clock may move against the monotonic clock between two searches for expired offsets. Beyond
// that it is not trusted.
const clockTolerance = time.Hour

// expireOffsets removes expired offsets, and groups that have nothing left. If the wall clock has jumped, it leaves that to the
// next search: the clock may be corrected by then.
func (m *Machine) expireOffsets(now coordinator.Now, res *coordinator.Result) {
	again := m.o.RetentionCheck
	jump := time.Duration(now.Millis-m.lastRetentionCheck.Millis)*time.Millisecond - now.Time.Sub(m.lastRetentionCheck.Time)
	if m.lastRetentionCheck = now; jump.Abs() > clockTolerance {
		m.o.Logger.Warn("postponed offset expiration after a wall clock jump", "jump", jump, "retry_in", again)
		res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: retentionTimer}, After: again})
		return
	}
	size := 0
	for _, id := range m.sorted() {
		g := m.groups[id]
		records := m.expiredOf(now, g)
		size += coordinator.Size(records)
		if m.full(size) {
			if len(res.Records) == 0 {
				res.Records = m.fitting(records)
			}
			again = 0 // the next batch has the rest
			break
		}
		res.Records = append(res.Records, records...)
	}
	m.o.Metrics.expired.Add(float64(len(res.Records)))
	res.Timers = append(res.Timers, coordinator.Timer{ID: timerID{kind: retentionTimer}, After: again})
}

// expiredOf returns the tombstones for the expired offsets of a group, and for the group itself if nothing is left.
func (m *Machine) expiredOf(now coordinator.Now, g *group) []coordinator.Record {
	var records []coordinator.Record
	var topics map[string]struct{}
	var since func(Committed) int64
	if len(g.offsets) > 0 {
		known := false
		topics, known = g.subscribedTopics()
		since = g.expiry(known)
	}
	for _, c := range g.sortedOffsets(nil) {
		if g.hasPending(c.TopicPartition) {
			continue
		}
		_, subscribed := topics[c.Topic]
		if m.isTopicDeleted(c) || since != nil && !subscribed && m.due(now, c, since(c)) {
			records = append(records, offsetTombstone(g.id, c.TopicPartition))
		}
	}
	unused := g.empty() && len(g.pendingJoin) == 0 && len(g.pending) == 0 && g.types[Share] == nil // share groups do not expire
	if unused && len(records) == len(g.offsets) {
		records = append(records, g.tombstones()...)
	}
	return records
}

// isTopicDeleted reports whether the topic of an offset was deleted. TopicsDeleted may have missed the offset, because the shard
// was loading or on another broker.
func (m *Machine) isTopicDeleted(c Committed) bool {
	return m.o.Deleted != nil && c.TopicID != [16]byte{} && m.o.Deleted(c.TopicID)
}

// due reports whether an offset has expired. Its retention begins at since, unless it has an expiry time of its own.
func (m *Machine) due(now coordinator.Now, c Committed, since int64) bool {
	if m.o.PausedUntil != nil && now.Millis < m.o.PausedUntil(c.Topic) {
		return false
	}
	if m.mayRunAtSource(&c) {
		return false
	}
	if c.ExpireMillis >= 0 {
		return now.Millis >= c.ExpireMillis
	}
	return now.Millis-since >= m.o.Retention.Milliseconds()
}

// expiry returns the function that says when the retention of an offset begins, nil if the group's offsets do not expire.
func (g *group) expiry(knowsTopics bool) func(Committed) int64 {
	byCommit := func(c Committed) int64 { return c.CommitMillis }
	switch state := g.modern(); {
	case state != nil && g.empty():
		return func(c Committed) int64 { return max(state.summary().targetMillis, c.CommitMillis) }
	case state != nil && (!knowsTopics || state.state() != Stable):
		return nil
	case state != nil:
		return byCommit // except for subscribed topics
	case g.protocolType == "":
		return byCommit // a simple group
	case g.state == Empty && g.stateMillis >= 0:
		// If an offset was committed after the group became empty, its retention begins with the commit.
		return func(c Committed) int64 { return max(g.stateMillis, c.CommitMillis) }
	case g.state == Empty:
		return byCommit
	case g.state == Stable && knowsTopics:
		return byCommit // for topics to which no member is subscribed
	default:
		return nil
	}
}

// full reports whether size bytes of records exceed one batch.
func (m *Machine) full(size int) bool {
	return m.o.MaxRecordBytes > 0 && size > m.o.MaxRecordBytes
}

// fitting returns as many of the records as fit into one batch. A group's own tombstones are the last records, and are
// written together or not at all.
func (m *Machine) fitting(records []coordinator.Record) []coordinator.Record {
	size := 0
	for i := range records {
		size += coordinator.Size(records[i : i+1])
		if m.full(size) {
			return slices.DeleteFunc(records[:i], func(r coordinator.Record) bool { return !isOffset(r) })
		}
	}
	return records
}

// javaLength is java.lang.String.length: the number of UTF-16 units.
func javaLength(s string) int {
	n := 0
	for _, r := range s {
		n++
		if r > 0xffff {
			n++
		}
	}
	return n
}
