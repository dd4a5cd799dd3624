package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

const (
	// maxEntryBytes bounds the records of one mirrorv1.Group, which must fit into one batch of __consumer_offsets.
	maxEntryBytes = 256 << 10
	// maxRequestBytes bounds the records of one mirrorv1.CopyRequest.
	maxRequestBytes = 2 << 20
	// offsetBytes is at least the size of an offset's record without its strings.
	offsetBytes = 100
)

// reading is the state of some topics on both sides. Its parts are read in the order of the fields, so the local logs
// have had time to reach the offsets, and listed vouches for the groups.
type reading struct {
	topics  []*metadata.Topic
	groups  *sourceGroups
	local   map[metadata.ID][]*mirrorv1.PartitionStatus // nil where the leader has not reported
	schemas *mirrorv1.SchemaStatus
	listed  map[string]*sourceTopic

	// idleEnds is set for the final copy of a promotion. The source had these ends for the quiet period before the reading.
	idleEnds map[string]*sourceEnds
}

func (p *pass) read(ctx context.Context, topics []*metadata.Topic, stable bool) (r *reading, err error) {
	r = &reading{topics: topics, groups: p.readGroups(ctx, topics, stable)}
	r.local, r.schemas = p.readLocal(ctx)
	if r.listed, err = p.listTopics(ctx); err != nil {
		return nil, err
	}
	if err := p.checkCoordinators(ctx, r, stable); err != nil {
		r.groups.errs = append(r.groups.errs, err)
	}
	return r, nil
}

// readLocal returns the status of the mirror's partitions, by topic and index, and the status of its schemas.
func (p *pass) readLocal(ctx context.Context) (map[metadata.ID][]*mirrorv1.PartitionStatus, *mirrorv1.SchemaStatus) {
	img, local := p.img.Load(), map[metadata.ID][]*mirrorv1.PartitionStatus{}
	for t := range img.MirrorTopics(p.name) {
		local[t.ID] = make([]*mirrorv1.PartitionStatus, len(t.Partitions))
	}
	status, _ := p.o.Nodes.Status(ctx, img, p.name)
	for _, s := range status.GetPartitions() {
		var id metadata.ID
		copy(id[:], s.GetTopicId())
		if partitions := local[id]; int(s.GetIndex()) < len(partitions) {
			partitions[s.GetIndex()] = s
		}
	}
	return local, status.GetSchemas()
}

// status returns nil if the partition's leader has not reported.
func (r *reading) status(t *metadata.Topic, partition int) *mirrorv1.PartitionStatus {
	if local := r.local[t.ID]; partition < len(local) {
		return local[partition]
	}
	return nil
}

// position returns where a group continues. Kafka stores the start offset from before a share group's last acknowledgment, so
// even a drained queue would repeat records. Only an idle topic proves which end the lag refers to.
func (r *reading) position(topic string, o sourceOffset) mirror.Position {
	if e := r.idleEnds[topic]; o.drained && e != nil && int(o.partition) < len(e.Ends) {
		o.Offset = max(o.Offset, e.Ends[o.partition].GetOffset())
	}
	return o.Position
}

// entry is a part of a group's offsets, with an estimate of the size of its records.
type entry struct {
	*mirrorv1.Group
	bytes int
}

// entries returns the offsets of a group that refer to records which this cluster has.
func (r *reading) entries(g *sourceGroup) (entries []*entry) {
	for _, name := range slices.Sorted(maps.Keys(g.offsets)) {
		t := r.groups.topics[name]
		if t == nil || !r.listed[name].feeds(t) {
			continue
		}
		for _, o := range g.offsets[name] {
			local := r.local[t.ID]
			if o.partition < 0 || int(o.partition) >= len(local) || !mirror.Verified(local[o.partition]) {
				continue
			}
			if len(entries) == 0 || entries[len(entries)-1].bytes > maxEntryBytes {
				entries = append(entries, &entry{Group: &mirrorv1.Group{Id: []byte(g.id), Share: g.typ == typeShare}})
			}
			e, at := entries[len(entries)-1], r.position(name, o).Cap(local[o.partition])
			e.bytes += offsetBytes + len(g.id) + len(name) + len(o.metadata)
			e.Offsets = append(e.Offsets, &mirrorv1.Offset{
				TopicId: t.ID[:], Partition: o.partition, Offset: at.Offset, LeaderEpoch: at.LeaderEpoch, Metadata: []byte(o.metadata),
			})
		}
	}
	return entries
}

// copyFailure describes offsets that were not copied.
type copyFailure struct {
	group   string
	err     error
	skipped bool          // because of the local group
	topics  []metadata.ID // whose consumers would start at other offsets here
}

// errKept is a copyFailure that concerns no topic, because the group's own offsets are the right ones.
var errKept = errors.New("the group has consumed in this cluster, so it keeps those offsets instead of the source's; " +
	"to follow the source again, delete the group here, but only while the mirror copies offsets, or the group has none in a failover")

func (f copyFailure) note() note {
	if !f.skipped {
		return note{kind: kindError, group: f.group, message: fmt.Sprintf("cannot store the group's offsets: %v", f.err)}
	}
	message := f.err.Error()
	if message == mirrors.OtherGroupType { // the local group may be the copy of one that the source has deleted
		message += "; unless the local group is in use, delete it, so that the source's offsets are copied"
	}
	return note{kind: kindSkipped, group: f.group, message: message}
}

// failAll returns a failure for each entry.
func failAll(entries []*entry, err error) (failures []copyFailure) {
	for _, e := range entries {
		f := copyFailure{group: string(e.GetId()), err: err}
		for _, o := range e.GetOffsets() {
			f.topics = append(f.topics, metadata.ID(o.GetTopicId()))
		}
		failures = append(failures, f)
	}
	return failures
}

// copyOffsets sends the offsets of a reading to their coordinators, which store those that differ.
func (p *pass) copyOffsets(ctx context.Context, r *reading) []copyFailure {
	var entries []*entry
	selection := p.currentSelection()
	for _, g := range r.groups.sorted() {
		if selection.Group(g.id) {
			entries = append(entries, r.entries(g)...)
		}
	}
	return p.sendEntries(ctx, entries)
}

// sendEntries sends each entry to the coordinator of its group.
func (p *pass) sendEntries(ctx context.Context, entries []*entry) []copyFailure {
	if len(entries) == 0 {
		return nil
	}
	topic, err := p.offsetsTopic(ctx)
	if err != nil {
		return failAll(entries, err)
	}
	byNode := map[int32][]*entry{}
	for _, e := range entries {
		partition := topic.Partitions[coordinator.PartitionFor(string(e.GetId()), int32(len(topic.Partitions)))]
		e.CoordinatorEpoch, byNode[partition.Leader] = partition.LeaderEpoch, append(byNode[partition.Leader], e)
	}
	nodes, sequence := slices.Sorted(maps.Keys(byNode)), p.sequence.Add(1)
	failures := make([][]copyFailure, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() { failures[i] = p.copyTo(ctx, node, sequence, byNode[node]) })
	}
	calls.Wait()
	return slices.Concat(failures...)
}

func (p *pass) offsetsTopic(ctx context.Context) (*metadata.Topic, error) {
	if t := p.img.Load().TopicByName(metadata.OffsetsTopic); t != nil {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return p.o.CreateOffsetsTopic(ctx)
}

// copyTo sends one node its entries, in requests of a bounded size.
func (p *pass) copyTo(ctx context.Context, node int32, sequence uint64, entries []*entry) (failures []copyFailure) {
	if node == metadata.NoLeader {
		return failAll(entries, fmt.Errorf("its partition of %s has no leader", metadata.OffsetsTopic))
	}
	for len(entries) > 0 {
		req := &mirrorv1.CopyRequest{Mirror: p.name, Term: p.term, Sequence: sequence}
		for size := 0; size < maxRequestBytes && len(req.Groups) < min(len(entries), batchSize); {
			e := entries[len(req.Groups)]
			req.Groups, size = append(req.Groups, e.Group), size+e.bytes
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		resp, err := p.o.Nodes.CopyOffsets(ctx, node, req)
		cancel()
		if err != nil {
			return append(failures, failAll(entries, fmt.Errorf("node %d: %w", node, err))...)
		}
		for _, rf := range resp.GetFailures() {
			f := failAll(entries[rf.GetIndex():][:1], errors.New(string(rf.GetMessage())))[0]
			if f.skipped = rf.GetSkipped(); f.skipped {
				f.topics = nil
				for _, id := range rf.GetTopicIds() {
					f.topics = append(f.topics, metadata.ID(id))
				}
			}
			failures = append(failures, f)
		}
		for _, index := range resp.GetKept() {
			failures = append(failures, copyFailure{group: string(entries[index].GetId()), err: errKept, skipped: true})
		}
		entries = entries[len(req.Groups):]
	}
	return failures
}
