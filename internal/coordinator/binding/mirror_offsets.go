package binding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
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

// CopyOffsets stores the offsets of a mirror's source in the groups that this broker coordinates.
func (g *Groups) CopyOffsets(ctx context.Context, req *mirrorv1.CopyRequest) (*mirrorv1.CopyResponse, error) {
	if err := g.o.Quorum.Sync(ctx); err != nil { // the image must have every cutover that clients may know of
		return nil, err
	}
	failures := make([]*mirrorv1.CopyResponse_Failure, len(req.GetGroups()))
	var copies errgroup.Group
	copies.SetLimit(maxCopies)
	for i, from := range req.GetGroups() {
		copies.Go(func() error {
			if failures[i] = g.copyGroup(ctx, req, from); failures[i] != nil {
				failures[i].Index = int32(i)
			}
			return nil
		})
	}
	_ = copies.Wait() // each error is in failures
	return &mirrorv1.CopyResponse{Failures: slices.DeleteFunc(failures, func(f *mirrorv1.CopyResponse_Failure) bool { return f == nil })}, nil
}

func (g *Groups) copyGroup(ctx context.Context, req *mirrorv1.CopyRequest, from *mirrorv1.Group) *mirrorv1.CopyResponse_Failure {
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
			return store(m, now, id, stillMirrored(img, req.GetMirror(), offsets), func(a group.CopyAnswer) { done(a, nil) })
		})
	}
	if err = cmp.Or(err, a.Err); err == nil {
		return nil
	}
	f := &mirrorv1.CopyResponse_Failure{
		Message: []byte(err.Error()), Skipped: errors.Is(err, group.ErrCopyInUse) || errors.Is(err, group.ErrCopyType),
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

// stillMirrored drops the offsets of topics that have stopped or are cut over, and sets the topic names of the others.
func stillMirrored(img *metadata.Image, mirror string, offsets []group.CopiedOffset) (kept []group.CopiedOffset) {
	for _, o := range offsets {
		t := img.TopicByID(o.TopicID)
		if t != nil && t.Mirroring() && t.Mirror.GetMirror() == mirror && t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_STOPPED {
			o.Topic = t.Name
			kept = append(kept, o)
		}
	}
	return kept
}

// markStored marks the start offsets that the share state already has.
func (g *Groups) markStored(ctx context.Context, groupID string, offsets []group.CopiedOffset) error {
	if err := g.Image().RequireFeature("share groups", metadata.ShareVersion, 1); err != nil {
		return err
	}
	var reads errgroup.Group
	reads.SetLimit(maxCopies)
	for i := range offsets {
		o := &offsets[i]
		reads.Go(func() error {
			s, err := g.settings.ShareState.Summary(ctx, sharestate.Key{Group: groupID, Topic: o.TopicID, Partition: o.Partition})
			if err != nil {
				return fmt.Errorf("read the share state: %w", err)
			}
			o.Stored = s.StartOffset == o.Offset.Offset && s.Completed == 0
			return nil
		})
	}
	return reads.Wait()
}

// RewindOffsets lowers the committed offsets of the partitions that a failback is truncating to their points. It covers
// the groups in some partitions of __consumer_offsets, which this broker must lead. Share groups need no such step,
// because their leaders compare their state with the log.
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
	submit := func(partition int32, run func(*group.Machine, coordinator.Now) coordinator.Result, fail func(error)) {
		g.shards.Submit(partition, coordinator.Event[*group.Machine]{Run: run, Fail: fail})
	}
	err := g.shards.Await(ctx, partition)
	for more := true; more && err == nil; {
		more, err = Await(ctx, submit, partition, func(m *group.Machine, _ coordinator.Now, done func(bool, error)) coordinator.Result {
			img := g.Image() // read on the shard, so that a delayed request finds the failback finished
			return m.Rewind(func(c *group.Committed) (int64, int32) { return truncationPoint(img, c) }, done)
		})
	}
	return err
}

// truncationPoint returns where the partition of an offset is being truncated, or the highest offset if it is not.
func truncationPoint(img *metadata.Image, c *group.Committed) (offset int64, leaderEpoch int32) {
	t := img.TopicByName(c.Topic)
	if t == nil || c.Partition < 0 || int(c.Partition) >= len(t.Partitions) {
		return math.MaxInt64, -1
	}
	state := t.Partitions[c.Partition].Mirror()
	if state.GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
		return math.MaxInt64, -1
	}
	return state.GetPoint().GetOffset(), state.GetPoint().GetLeaderEpoch()
}
