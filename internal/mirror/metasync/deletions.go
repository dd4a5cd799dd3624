package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// restoredNotice is how long a note reports that the mirror has undone a local deletion.
const restoredNotice = 24 * time.Hour

// noteDeletedTopics notes the topics that were deleted here after their cutover, unless the source is known to have
// deleted them too.
func (p *pass) noteDeletedTopics() {
	img := p.img.Load()
	for _, e := range img.DeletedTopics(p.name) {
		if t := img.TopicByName(e.Topic); t != nil && (t.Mirror.GetMirror() == p.name || t.ID == e.SourceTopicID) {
			continue // the source has recreated it, or a failback has made it local
		}
		if s := p.listed[e.Topic]; p.listed != nil {
			// A closed mirror does not copy a new topic of that name either.
			p.deletedOnBoth[e] = s == nil || !p.mirror.GetClosed() && !s.mayBe(e.SourceTopicID)
		}
		if !p.deletedOnBoth[e] {
			p.notes.add(note{kind: kindDeleted, topic: e.Topic, message: "it was deleted here after its cutover, so the source's topic " +
				"is not copied again; copy it with 'chronik-server mirror resync', or delete it at the source if no application needs its records"})
		}
	}
}

// uncopiedTopics returns the topics of which a complete mirror notes that only the source has them.
func (p *pass) uncopiedTopics() (names []string) {
	img := p.img.Load()
	for _, n := range p.findings[check{kind: checkTopics}] {
		if n.leavesOut() && img.TopicByName(n.topic) == nil {
			names = append(names, n.topic)
		}
	}
	for _, e := range img.DeletedTopics(p.name) {
		if !p.deletedOnBoth[e] {
			names = append(names, e.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// forgetDeletedAtSource ends the notes of the uncopied topics that the source no longer has. A complete mirror would not find
// them again, so all brokers must agree. It requests the topics by name, because a listing omits denied topics like deleted ones.
func (p *pass) forgetDeletedAtSource(ctx context.Context, names []string) {
	if len(names) == 0 {
		return
	}
	read := func(ctx context.Context, from kmsg.Requestor) (map[string]*sourceTopic, error) {
		topics, id, err := listTopics(ctx, from, names...)
		return topics, cmp.Or(err, p.checkClusterID(id))
	}
	mayExist := func(views []map[string]*sourceTopic, name string) bool {
		return slices.ContainsFunc(views, func(topics map[string]*sourceTopic) bool {
			t := topics[name]
			return t == nil || !errors.Is(t.err, kerr.UnknownTopicOrPartition)
		})
	}
	first, err := read(ctx, p.client)
	if err != nil {
		return // the notes stay
	}
	views := []map[string]*sourceTopic{first}
	confirm := sync.OnceFunc(func() {
		readAtBrokers(ctx, p, read, func(topics map[string]*sourceTopic) { views = append(views, topics) })
	})
	gone := func(name string) bool {
		if !mayExist(views, name) {
			confirm()
		}
		return !mayExist(views, name)
	}
	c := check{kind: checkTopics}
	p.findings[c] = slices.DeleteFunc(p.findings[c], func(n note) bool { return n.leavesOut() && gone(n.topic) })
	for _, e := range p.img.Load().DeletedTopics(p.name) {
		p.deletedOnBoth[e] = p.deletedOnBoth[e] || gone(e.Topic)
	}
}

// deletedHere returns the names of the source's topics whose copies were deleted after their cutover.
func (p *pass) deletedHere(img *metadata.Image, listed map[string]*sourceTopic) map[string]bool {
	deleted := map[string]bool{}
	for _, e := range img.DeletedTopics(p.name) {
		if listed[e.Topic].mayBe(e.SourceTopicID) {
			deleted[e.Topic] = true
		}
	}
	return deleted
}

// noteLeftovers notes the entries that only this cluster still has.
func (p *pass) noteLeftovers(entries []metadata.MirrorEntry) {
	for _, e := range entries {
		p.notes.add(note{kind: kindDeleted, group: e.Group, message: fmt.Sprintf(
			"the source does not have the %v, but it stays here; delete it unless this cluster needs it", e)})
	}
}

// recordRestored remembers the entries that were deleted here, and that the mirror has copied again.
func (p *pass) recordRestored(entries []metadata.MirrorEntry) {
	for _, e := range entries {
		if p.img.Load().EntryOwner(e) == p.name {
			p.restored[e] = time.Now()
			p.log.Warn("copied a deleted entry again, because the source has it", "entry", e.String())
		}
	}
}

func (p *pass) noteRestored() {
	img := p.img.Load()
	maps.DeleteFunc(p.restored, func(e metadata.MirrorEntry, at time.Time) bool {
		return img.EntryOwner(e) != p.name || time.Since(at) > restoredNotice
	})
	for _, e := range slices.SortedFunc(maps.Keys(p.restored), metadata.MirrorEntry.Compare) {
		p.notes.add(note{kind: kindDeleted, group: e.Group, message: fmt.Sprintf(
			"the %v was deleted here, and is copied again because the source has it; delete it at the source", e)})
	}
}

// noteDeletedOffsets notes the copied offsets that the source no longer has, and returns those of whole topics. They stay
// until they expire, because a consumer without offsets can skip records.
func (p *pass) noteDeletedOffsets(ctx context.Context, r *reading) (orphans []groupTopic) {
	if len(r.groups.errs) > 0 || len(p.mirror.GetGroups()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	groups := p.o.Nodes.ListGroups(ctx, p.img.Load(), p.name, r.uncommittedPartitions()...)
	p.trackOffsets(groups, p.selection)
	for _, local := range groups {
		id := string(local.GetId())
		g := r.groups.byID[id]
		deleted := slices.DeleteFunc(local.GetTopics(), func(name string) bool { return !r.hasOffsetsOf(name) || g != nil && len(g.offsets[name]) > 0 })
		for _, topic := range deleted {
			orphans = append(orphans, groupTopic{id, topic})
		}
		if len(deleted) > 0 && p.selection.Group(id) {
			p.notes.add(note{kind: kindDeleted, group: id, message: fmt.Sprintf(
				"the source has no offsets of the group in %s, but they stay here; delete them unless the group needs them",
				client.Plural(len(deleted), "topic"))})
		}
		if n := p.countDeletedPartitions(r, g, local.GetExpired()); n > 0 {
			p.notes.add(note{kind: kindDeleted, group: id, message: fmt.Sprintf(
				"the source has no offsets of the group in %s of its topics, but they stay here; delete them unless the group needs them",
				client.Plural(n, "partition"))})
		}
	}
	return orphans
}

type groupTopic struct{ group, topic string }

// trackOffsets notes the groups that have lost copied offsets in this cluster, until the mirror copies offsets again.
func (p *pass) trackOffsets(listed []*mirrorv1.ListResponse_Group, selection mirror.Selection) {
	if p.tracked {
		return
	}
	current, moved, lacking := map[groupTopic]bool{}, map[string]bool{}, map[string]int{}
	for _, g := range listed {
		id := string(g.GetId())
		moved[id] = g.GetMoved()
		for _, topic := range g.GetTopics() {
			current[groupTopic{id, topic}] = true
		}
	}
	img := p.img.Load()
	for o := range p.localOffsets {
		switch t := img.TopicByName(o.topic); {
		case current[o] || moved[o.group] || !selection.Group(o.group) || t == nil || !t.Mirroring():
		case !p.compared || t.Mirror.GetState() == statePaused || t.Mirror.GetState() == stateStopped:
			current[o] = true
			lacking[o.group]++
		}
	}
	p.localOffsets, p.tracked = current, true
	for _, id := range slices.Sorted(maps.Keys(lacking)) {
		p.notes.add(note{kind: kindNotCopied, group: id, message: fmt.Sprintf("its copied offsets in %s were deleted here, or its coordinator "+
			"is unavailable; without offsets it can skip input, so check it with 'chronik-server group describe'", client.Plural(lacking[id], "topic"))})
	}
}

// hasOffsetsOf reports whether the reading has all offsets in a topic.
func (r *reading) hasOffsetsOf(name string) bool {
	t := r.groups.topics[name]
	return t != nil && r.listed[name].feeds(t) && r.groups.topicErrs[name] == nil
}

// uncommittedPartitions returns the partitions in which a group of the source lacks an offset, although it has others in
// their topic. As log start offsets, they make the coordinators list every copied offset in those partitions.
func (r *reading) uncommittedPartitions() (starts []*mirrorv1.Offset) {
	uncommitted := map[string]map[int32]bool{}
	for _, g := range r.groups.byID {
		for name, offsets := range g.offsets {
			count := len(r.groups.topics[name].Partitions)
			if len(offsets) >= count && g.typ != typeShare || len(uncommitted[name]) == count {
				continue
			}
			if uncommitted[name] == nil {
				uncommitted[name] = map[int32]bool{}
			}
			committed := partitionsOf(offsets)
			for i := range int32(count) {
				if !committed[i] && !uncommitted[name][i] {
					uncommitted[name][i] = true
					starts = append(starts, &mirrorv1.Offset{TopicId: r.groups.topics[name].ID[:], Partition: i, Offset: math.MaxInt64})
				}
			}
		}
	}
	return starts
}

func partitionsOf(offsets []sourceOffset) map[int32]bool {
	partitions := make(map[int32]bool, len(offsets))
	for _, o := range offsets {
		partitions[o.partition] = o.Offset >= 0
	}
	return partitions
}

// countDeletedPartitions counts the copied offsets that g lacks in topics where it has others. g may be nil.
func (p *pass) countDeletedPartitions(r *reading, g *sourceGroup, copied []*mirrorv1.Offset) (n int) {
	img, committed := p.img.Load(), map[string]map[int32]bool{}
	for _, o := range copied {
		t := img.TopicByID(metadata.ID(o.GetTopicId()))
		if g == nil || t == nil || o.GetOffset() < 0 || len(g.offsets[t.Name]) == 0 || !r.hasOffsetsOf(t.Name) {
			continue
		}
		if committed[t.Name] == nil {
			committed[t.Name] = partitionsOf(g.offsets[t.Name])
		}
		if !committed[t.Name][o.GetPartition()] {
			n++
		}
	}
	return n
}
