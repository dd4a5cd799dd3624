package metasync

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// This file decides when a copy deletes the records that the source has deleted. A group that has consumed them needs them
// after a failover, until its offsets are copied.

type partitionID struct {
	topic metadata.ID
	index int32
}

// deferredStart is a log start offset of the source that a copy has not followed.
type deferredStart struct {
	partitionID
	leaderEpoch int32
	offset      int64
}

// readDeferredStarts must precede the reading of the groups, because only later offsets show who has consumed the deleted records.
func (p *pass) readDeferredStarts(ctx context.Context, topics []*metadata.Topic) (deferred []deferredStart) {
	local, _ := p.readLocal(ctx)
	p.keptInput = map[metadata.ID]bool{}
	for _, t := range topics {
		// A new leader knows the source's log start only after its first fetch.
		unknown := slices.ContainsFunc(local[t.ID], func(s *mirrorv1.PartitionStatus) bool { return !mirror.Verified(s) })
		p.keptInput[t.ID] = unknown && t.Mirror.GetRetainUntilMs() == whileInputIsKept
		for _, s := range local[t.ID] {
			if s.GetDeferredStart() > 0 {
				deferred = append(deferred, deferredStart{partitionID{t.ID, s.GetIndex()}, s.GetLeaderEpoch(), s.GetDeferredStart()})
			}
		}
	}
	return deferred
}

// allowedStarts lowers the starts to the input that groups need. copied is nil if the offsets are held.
func (p *pass) allowedStarts(ctx context.Context, r *reading, deferred []deferredStart, copied *checkpoint) (allowed []deferredStart) {
	var starts []*mirrorv1.Offset
	for _, d := range deferred {
		starts = append(starts, &mirrorv1.Offset{TopicId: d.topic[:], Partition: d.index, Offset: d.offset})
	}
	needed, img := p.neededInput(ctx, r, starts), p.img.Load()
	full := r.fullNodes()
	failing := len(r.groups.errs)+len(p.storeErrors) > 0
	for _, d := range deferred {
		t := img.TopicByID(d.topic)
		if t == nil {
			continue
		}
		if from, found := needed[d.partitionID]; found && !occupies(t, d.index, full) {
			d.offset = from
			p.keptInput[t.ID] = p.keptInput[t.ID] || failing || len(p.waits) > 0 || r.groups.topicErrs[t.Name] != nil
		}
		allowed = append(allowed, d)
	}
	if copied == nil || failing || len(copied.groups.errs) > 0 {
		return allowed
	}
	// The stored offsets of a group that is skipped never reach the source's, so the checkpoint ends the wait for it.
	for _, d := range copied.deferred {
		if t := img.TopicByID(d.topic); t != nil && !slices.Contains(p.omitted, t.Name) {
			allowed = append(allowed, d)
		}
	}
	return allowed
}

// fullNodes returns the leaders that lack disk space. Kept input on such a node could keep its results from ever being copied.
func (r *reading) fullNodes() map[int32]bool {
	full := map[int32]bool{}
	for _, t := range r.topics {
		for i, partition := range t.Partitions {
			if r.status(t, i).GetNoRoom() {
				full[partition.Leader] = true
			}
		}
	}
	return full
}

func occupies(t *metadata.Topic, index int32, nodes map[int32]bool) bool {
	return int(index) < len(t.Partitions) && slices.ContainsFunc(t.Partitions[index].Replicas, func(id int32) bool { return nodes[id] })
}

// noteKeptInput needs neither the source nor the leaders, which forget the source's log start in an election.
func (p *pass) noteKeptInput() {
	for _, t := range p.copies() {
		if t.Mirror.GetRetainUntilMs() == whileInputIsKept {
			p.notes.add(note{kind: kindDeleted, topic: t.Name, message: "the source has deleted records that groups have consumed, " +
				"and the copy keeps them until the offsets of those groups are copied; after a failover, " +
				"its retention pauses for restore.retention.pause.ms, so watch the disks, or lower that setting once the groups have caught up"})
		}
	}
}

// followStarts sends the starts to the leaders. The next pass repeats those that do not arrive.
func (p *pass) followStarts(ctx context.Context, allowed []deferredStart) {
	requests := map[int32]*mirrorv1.FollowStartsRequest{}
	for _, d := range allowed {
		partition := p.img.Load().Partition(d.topic, d.index)
		if partition == nil || partition.Leader == metadata.NoLeader || d.offset == 0 {
			continue
		}
		if requests[partition.Leader] == nil {
			requests[partition.Leader] = &mirrorv1.FollowStartsRequest{}
		}
		req := requests[partition.Leader]
		req.Partitions = append(req.Partitions, &mirrorv1.FollowStartsRequest_Partition{
			TopicId: d.topic[:], Index: d.index, LeaderEpoch: d.leaderEpoch, LogStart: d.offset,
		})
	}
	var calls sync.WaitGroup
	for _, node := range slices.Sorted(maps.Keys(requests)) {
		calls.Go(func() {
			if err := p.o.Nodes.FollowStarts(ctx, node, requests[node]); err != nil {
				p.log.Debug("cannot raise the log start offsets of copies; retrying", "leader", node, "error", err)
			}
		})
	}
	calls.Wait()
}

// inputNeeds has the lowest offset of each partition that a group would consume again after a failover.
type inputNeeds map[partitionID]int64

func (n inputNeeds) add(at partitionID, offset int64) {
	if lowest, found := n[at]; !found || offset < lowest {
		n[at] = max(offset, 0)
	}
}

// neededInput returns the partitions in which a group may have consumed records between its stored offset and one of the starts.
func (p *pass) neededInput(ctx context.Context, r *reading, starts []*mirrorv1.Offset) inputNeeds {
	if len(starts) == 0 {
		return nil
	}
	asked, needs := map[partitionID]bool{}, inputNeeds{}
	for _, start := range starts {
		asked[partitionOf(start)] = true
	}
	stored := map[string]*mirrorv1.ListResponse_Group{}
	var unread, following []*mirrorv1.ListResponse_Group
	for _, g := range p.o.Nodes.ListGroups(ctx, p.img.Load(), p.name, starts...) {
		stored[string(g.GetId())] = g
		if g.GetMoved() {
			continue
		}
		following = append(following, g)
		if read := r.groups.byID[string(g.GetId())]; len(r.groups.errs) > 0 && (read == nil || !read.read || read.failed) {
			unread = append(unread, g)
		}
	}
	needs.addUnread(unread, asked)
	needs.addUnread(following, r.inUnreadTopics(asked))
	for id, g := range r.groups.byID {
		needs.addGroup(r.groups.topics, g, stored[id], asked)
	}
	return needs
}

// inUnreadTopics returns the partitions in whose topics the source has failed for some group, as during an outage of a share coordinator.
func (r *reading) inUnreadTopics(partitions map[partitionID]bool) map[partitionID]bool {
	unread := map[partitionID]bool{}
	for name := range r.groups.topicErrs {
		t := r.groups.topics[name]
		for i := range t.Partitions {
			if at := (partitionID{t.ID, int32(i)}); partitions[at] {
				unread[at] = true
			}
		}
	}
	return unread
}

// addUnread adds everything above the stored offsets of groups, in partitions where their offsets at the source are unknown.
func (n inputNeeds) addUnread(groups []*mirrorv1.ListResponse_Group, asked map[partitionID]bool) {
	partial, covering := map[metadata.ID]int{}, map[partitionID]int{} // numbers of groups
	for _, g := range groups {
		for _, o := range g.GetExpired() {
			if at := partitionOf(o); asked[at] {
				n.add(at, o.GetOffset())
			}
		}
		for _, t := range g.GetPartial() {
			id := metadata.ID(t.GetTopicId())
			partial[id]++
			for _, index := range t.GetPartitions() {
				covering[partitionID{id, index}]++
			}
		}
	}
	for at := range asked {
		if covering[at] < partial[at.topic] {
			n.add(at, 0)
		}
	}
}

// addGroup compares the offsets of a group at the source with the stored ones. stored may be nil.
func (n inputNeeds) addGroup(topics map[string]*metadata.Topic, g *sourceGroup, stored *mirrorv1.ListResponse_Group, asked map[partitionID]bool) {
	expired, partial, covered := map[partitionID]int64{}, map[metadata.ID]bool{}, map[partitionID]bool{}
	for _, o := range stored.GetExpired() {
		expired[partitionOf(o)] = max(o.GetOffset(), 0)
	}
	for _, t := range stored.GetPartial() {
		id := metadata.ID(t.GetTopicId())
		partial[id] = true
		for _, index := range t.GetPartitions() {
			covered[partitionID{id, index}] = true
		}
	}
	for name, offsets := range g.offsets {
		t := topics[name]
		if t == nil {
			continue
		}
		copied := slices.Contains(stored.GetTopics(), name)
		for _, o := range offsets {
			at := partitionID{t.ID, o.partition}
			from, below := expired[at]
			switch { // without an offset here, the group may have consumed any of the deleted records
			case !copied:
				from, below = 0, asked[at] && !stored.GetMoved()
			case partial[t.ID] && !covered[at]:
				from, below = 0, asked[at]
			}
			if below && o.Offset > from {
				n.add(at, from)
			}
		}
	}
}

func partitionOf(o *mirrorv1.Offset) partitionID {
	return partitionID{metadata.ID(o.GetTopicId()), o.GetPartition()}
}
