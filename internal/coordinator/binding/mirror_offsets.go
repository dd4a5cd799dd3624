package binding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// maxCopies bounds the groups that are copied concurrently, and the concurrent reads of share state for each.
const maxCopies = 64

var errCopySuperseded = errors.New("a later copy of the offsets has arrived")

// copyFence remembers the newest copy of each mirror, so that a delayed one cannot replace the final offsets of a promotion.
type copyFence struct {
	mu     sync.Mutex
	newest map[string][2]uint64
}

// admit reports whether no newer request has been seen.
func (f *copyFence) admit(req *mirrorv1.CopyRequest) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	ticket, newest := [2]uint64{req.GetTerm(), req.GetSequence()}, f.newest[req.GetMirror()]
	if slices.Compare(ticket[:], newest[:]) < 0 {
		return false
	}
	if f.newest == nil {
		f.newest = map[string][2]uint64{}
	}
	f.newest[req.GetMirror()] = ticket
	return true
}

// hasMirrors reports whether an image has a mirror, or d names a topic that was mirrored.
func hasMirrors(img *metadata.Image, d *metadata.Delta) bool {
	return len(img.Mirrors()) > 0 || slices.ContainsFunc(d.Topics(), func(td *metadata.TopicDelta) bool {
		t := img.TopicByID(td.ID)
		return t != nil && t.Mirror != nil
	})
}

// mirroring reports whether a partition belongs to an existing mirror, and whether it is being copied.
func (g *Groups) mirroring(topic string, partition int32) (mirrored, copying bool) {
	if !g.mirrored.Load() {
		return false, false
	}
	img := g.Image()
	t := img.TopicByName(topic)
	if t == nil || img.Mirror(t.Mirror.GetMirror()) == nil {
		return false, false
	}
	p := img.Partition(t.ID, partition)
	return true, p != nil && p.Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING
}

func (g *Groups) failoverPoint(tp group.TopicPartition) (group.FailoverPoint, bool) {
	if !g.mirrored.Load() {
		return group.FailoverPoint{}, false
	}
	return group.FindFailoverPoint(g.Image(), tp)
}

// CopyOffsets stores the offsets of a mirror's source in the groups that this broker coordinates.
func (g *Groups) CopyOffsets(ctx context.Context, req *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error) {
	if err := g.o.Quorum.Sync(ctx); err != nil { // the image must have every cutover that clients may know of
		return nil, err
	}
	answers := make([]group.CopyAnswer, len(req.GetGroups()))
	var copies errgroup.Group
	copies.SetLimit(maxCopies)
	for i, from := range req.GetGroups() {
		copies.Go(func() error {
			answers[i] = g.copyGroup(ctx, req, from)
			return nil
		})
	}
	_ = copies.Wait() // each error is in answers
	resp := &mirrorv1.CopyResponse{}
	for i, a := range answers {
		if a.Kept {
			resp.Kept = append(resp.Kept, int32(i))
		}
		if a.Err != nil {
			resp.Failures = append(resp.Failures, copyFailure(int32(i), a))
		}
	}
	return resp, nil
}

func (g *Groups) copyGroup(ctx context.Context, req *mirrorv1.CopyRequest, from *mirrorv1.Group) group.CopyAnswer {
	id := string(from.GetId())
	offsets := make([]group.CopiedOffset, len(from.GetOffsets()))
	for i, o := range from.GetOffsets() {
		offsets[i].Offset = group.Offset{
			Partition: o.GetPartition(), Offset: o.GetOffset(), LeaderEpoch: o.GetLeaderEpoch(), Metadata: string(o.GetMetadata()),
		}
		copy(offsets[i].TopicID[:], o.GetTopicId())
	}
	store, err := (*group.Machine).CopyOffsets, error(nil)
	if from.GetShare() {
		unlock, lockErr := g.shareStarts.lock(ctx, id)
		if lockErr != nil {
			return group.CopyAnswer{Err: lockErr}
		}
		defer unlock()
		store, err = (*group.Machine).CopyStartOffsets, g.markStored(ctx, id, offsets)
	}
	var a group.CopyAnswer
	if err == nil {
		g.AwaitLoaded(ctx, id)
		a, err = Await(ctx, g.SubmitWrite, id, func(m *group.Machine, now coordinator.Now, done func(group.CopyAnswer, error)) coordinator.Result {
			// These checks run on the shard, so no commit of a client can come between them and the write.
			img := g.Image()
			if err := g.checkCopy(img, req, from); err != nil {
				done(group.CopyAnswer{}, err)
				return coordinator.Result{}
			}
			if orphaned := from.GetOrphanedTopicIds(); len(orphaned) > 0 {
				return m.ExpireCopied(now, id, mirroringSince(img, req.GetMirror(), orphaned), func(err error) { done(group.CopyAnswer{}, err) })
			}
			return store(m, now, id, stillMirrored(img, req.GetMirror(), offsets), func(a group.CopyAnswer) { done(a, nil) })
		})
	}
	a.Err = cmp.Or(err, a.Err)
	return a
}

func copyFailure(index int32, a group.CopyAnswer) *mirrorv1.CopyResponse_Failure {
	f := &mirrorv1.CopyResponse_Failure{
		Index: index, Message: []byte(a.Err.Error()), Skipped: errors.Is(a.Err, group.ErrCopyInUse) || errors.Is(a.Err, group.ErrCopyType),
	}
	for _, topic := range a.Missing {
		f.TopicIds = append(f.TopicIds, topic[:])
	}
	return f
}

// checkCopy rejects a delayed request. The fence of this broker does not know the copies that another coordinator has
// received, so the request must also be of this leadership.
func (g *Groups) checkCopy(img *metadata.Image, req *mirrorv1.CopyRequest, from *mirrorv1.Group) error {
	t := img.TopicByName(group.Topic)
	if t == nil || t.Partitions[coordinator.PartitionFor(string(from.GetId()), int32(len(t.Partitions)))].LeaderEpoch != from.GetCoordinatorEpoch() {
		return coordinator.ErrNotCoordinator
	}
	if !g.copies.admit(req) {
		return errCopySuperseded
	}
	return nil
}

// stillMirrored drops the offsets of topics that have stopped or are cut over, and completes the others.
func stillMirrored(img *metadata.Image, mirror string, offsets []group.CopiedOffset) (kept []group.CopiedOffset) {
	for _, o := range offsets {
		t := img.TopicByID(o.TopicID)
		if t != nil && t.Mirroring() && t.Mirror.GetMirror() == mirror && t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_STOPPED {
			p := img.Partition(t.ID, o.Partition)
			o.Topic, o.Reversed = t.Name, p != nil && p.Mirror().GetTruncatedEpoch() > 0
			kept = append(kept, o)
		}
	}
	return kept
}

// mirroringSince returns by name since when a mirror has been copying some topics, and omits the others. After a failback, older
// offsets are this cluster's own, and their groups have been unable to run.
func mirroringSince(img *metadata.Image, mirror string, ids [][]byte) map[string]int64 {
	topics := map[string]int64{}
	for _, b := range ids {
		var id metadata.ID
		copy(id[:], b)
		if t := img.TopicByID(id); t != nil && t.Mirror.GetMirror() == mirror && t.Mirroring() {
			topics[t.Name] = t.Mirror.GetSinceMs()
		}
	}
	return topics
}

// markStored marks the start offsets that the share state already has, and the partitions that have delivered records here.
func (g *Groups) markStored(ctx context.Context, groupID string, offsets []group.CopiedOffset) error {
	if err := g.Image().RequireFeature("share groups", metadata.ShareVersion, 1); err != nil {
		return err
	}
	var reads errgroup.Group
	reads.SetLimit(maxCopies)
	for i := range offsets {
		o := &offsets[i]
		reads.Go(func() error {
			key := sharestate.Key{Group: groupID, Topic: o.TopicID, Partition: o.Partition}
			s, err := g.settings.ShareState.Summary(ctx, key)
			if err != nil {
				return fmt.Errorf("read the share state: %w", err)
			}
			o.Delivered = delivered(g.Image(), key, s)
			// Kafka also returns -1, without an error, if its share coordinator fails. Without its start offset, the group
			// would skip its backlog.
			unknown := o.Offset.Offset < 0 && !o.Delivered
			o.Stored = unknown || s.StartOffset == o.Offset.Offset && s.Completed == 0
			return nil
		})
	}
	return reads.Wait()
}

// delivered reports whether this cluster has served a share group since it began to mirror the partition. A leader
// records its epoch before its first delivery, and a mirrored partition's epochs are above 0 and above its last failback's.
// Progress that an undo has kept counts too.
func delivered(img *metadata.Image, key sharestate.Key, s sharestate.Summary) bool {
	p := img.Partition(key.Topic, key.Partition)
	if p == nil {
		return false
	}
	truncated := p.Mirror().GetTruncatedEpoch()
	return s.LeaderEpoch > truncated || s.Replaced.Since(truncated)
}

// ListCopied returns the groups that have offsets in the topics which a mirror is copying, except those that have only ever
// consumed here. It covers some partitions of __consumer_offsets, which this broker must lead.
func (g *Groups) ListCopied(ctx context.Context, req *mirrorv1.ListRequest) (*mirrorv1.ListResponse, error) {
	img, topics := g.Image(), map[string]bool{}
	for t := range img.MirrorTopics(req.GetMirror()) {
		topics[t.Name] = t.Mirroring()
	}
	resp, starts := &mirrorv1.ListResponse{}, logStarts{}
	for _, s := range req.GetLogStarts() {
		topic := string(s.GetTopicId())
		if starts[topic] == nil {
			starts[topic] = map[int32]int64{}
		}
		starts[topic][s.GetPartition()] = s.GetOffset()
	}
	for _, partition := range req.GetPartitions() {
		groups, err := g.listShard(ctx, partition, topics)
		if err != nil {
			return nil, err
		}
		for _, copied := range groups {
			g.addShareState(ctx, img, topics, &copied)
			if len(copied.Topics) > 0 || copied.Moved {
				listed := &mirrorv1.ListResponse_Group{Id: []byte(copied.ID), Topics: copied.Topics, Moved: copied.Moved}
				listed.Expired, listed.Partial = starts.compare(copied.Offsets)
				resp.Groups = append(resp.Groups, listed)
			}
		}
	}
	return resp, nil
}

// logStarts has the log start offsets of some partitions, by topic ID.
type logStarts map[string]map[int32]int64

// compare returns the offsets whose records are deleted, and the topics in which the offsets do not cover all partitions.
func (s logStarts) compare(offsets []group.Offset) (expired []*mirrorv1.Offset, partial []*mirrorv1.ListResponse_PartialTopic) {
	covered := map[string][]int32{}
	for _, o := range offsets {
		topic := string(o.TopicID[:])
		if s[topic] == nil {
			continue
		}
		partitions := covered[topic]
		if start, asked := s[topic][o.Partition]; asked {
			partitions = append(partitions, o.Partition)
			if o.Offset < start {
				expired = append(expired, &mirrorv1.Offset{TopicId: []byte(topic), Partition: o.Partition, Offset: o.Offset})
			}
		}
		covered[topic] = partitions
	}
	for topic, partitions := range covered {
		if len(partitions) < len(s[topic]) {
			partial = append(partial, &mirrorv1.ListResponse_PartialTopic{TopicId: []byte(topic), Partitions: partitions})
		}
	}
	return expired, partial
}

func (g *Groups) listShard(ctx context.Context, partition int32, topics map[string]bool) ([]group.CopiedGroup, error) {
	return Await(ctx, g.submitToShard, partition, func(m *group.Machine, _ coordinator.Now, done func([]group.CopiedGroup, error)) coordinator.Result {
		return m.ListCopied(topics, done)
	})
}

func (g *Groups) submitToShard(partition int32, run func(*group.Machine, coordinator.Now) coordinator.Result, fail func(error)) {
	g.shards.Submit(partition, coordinator.Event[*group.Machine]{Run: run, Fail: fail})
}

// RewindOffsets lowers the committed offsets and the share state of the partitions that a failback is truncating to their
// points, and removes the members that consume them. It covers the groups in some partitions of __consumer_offsets, which this
// broker must lead.
func (g *Groups) RewindOffsets(ctx context.Context, partitions []int32) error {
	if err := g.o.Quorum.Sync(ctx); err != nil { // the image must have the caller's failbacks
		return err
	}
	var shards errgroup.Group
	for _, partition := range partitions {
		shards.Go(func() error { return g.rewindShard(ctx, partition) })
	}
	return shards.Wait()
}

func (g *Groups) rewindShard(ctx context.Context, partition int32) error {
	err := g.shards.Await(ctx, partition)
	for more := true; more && err == nil; {
		more, err = Await(ctx, g.submitToShard, partition, func(m *group.Machine, _ coordinator.Now, done func(bool, error)) coordinator.Result {
			return m.Rewind(done)
		})
	}
	if err != nil {
		return err
	}
	_, err = Await(ctx, g.submitToShard, partition, func(m *group.Machine, _ coordinator.Now, done func(struct{}, error)) coordinator.Result {
		return m.RemoveFailbackMembers(func(err error) { done(struct{}{}, err) })
	})
	if err != nil {
		return err
	}
	return g.rewindShareGroups(ctx, partition)
}

// truncation returns the state of a partition if it is being truncated, or nil. It runs on the shard, so that a delayed
// request finds the failback finished.
func (g *Groups) truncation(tp group.TopicPartition) *clusterv1.MirrorPartition {
	t := g.Image().TopicByName(tp.Topic)
	if t == nil || tp.Partition < 0 || int(tp.Partition) >= len(t.Partitions) {
		return nil
	}
	state := t.Partitions[tp.Partition].Mirror()
	if state.GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
		return nil
	}
	return state
}
