package binding

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// This file compares the progress of share groups with the start offsets that a mirror has copied.

// shareMirror returns false unless the key's partition belongs to an existing mirror, or has a failover that can be undone.
func shareMirror(img *metadata.Image, key sharestate.Key) (sharestate.Mirror, bool) {
	t, p := img.TopicByID(key.Topic), img.Partition(key.Topic, key.Partition)
	if p == nil || img.Mirror(t.Mirror.GetMirror()) == nil && t.Mirror.GetState() != clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER {
		return sharestate.Mirror{}, false
	}
	undone := p.Mirror().GetUndone()
	return sharestate.Mirror{
		Copying:     p.Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING || p.Truncating(),
		LeaderEpoch: p.LeaderEpoch, TruncatedEpoch: p.Mirror().GetTruncatedEpoch(),
		Undone: sharestate.Copy{TruncatedEpoch: undone.GetTruncatedEpoch(), OwnEpoch: undone.GetOwnEpoch()},
	}, true
}

// shareProgress is the state of a share group in one partition.
type shareProgress struct {
	sharestate.Summary
	key       sharestate.Key
	partition *metadata.Partition
}

// readProgress returns the state of a share group in some partitions of t. With an error, some summaries are empty.
func (g *Groups) readProgress(ctx context.Context, groupID string, t *metadata.Topic, partitions []int32) ([]shareProgress, error) {
	var list []shareProgress
	for _, index := range partitions {
		if int(index) < len(t.Partitions) {
			list = append(list, shareProgress{key: sharestate.Key{Group: groupID, Topic: t.ID, Partition: index}, partition: t.Partitions[index]})
		}
	}
	var reads errgroup.Group
	reads.SetLimit(maxCopies)
	for i := range list {
		reads.Go(func() (err error) {
			list[i].Summary, err = g.settings.ShareState.Summary(ctx, list[i].key)
			return err
		})
	}
	return list, reads.Wait()
}

// used reports whether this cluster has served or reset the group since the partition last became a copy.
func (p shareProgress) used() bool { return p.Replaced.Since(p.partition.Mirror().GetTruncatedEpoch()) }

// copied reports whether the mirror has stored a start offset.
func (p shareProgress) copied() bool {
	if p.Replaced != nil {
		return p.Replaced.StartOffset >= 0
	}
	return p.StartOffset >= 0
}

// moved reports whether the group's progress in this cluster has replaced a copied start offset.
func (p shareProgress) moved() bool {
	return p.used() && p.Replaced.StartOffset >= 0 && (p.StartOffset != p.Replaced.StartOffset || p.Completed > 0)
}

// drilled reports whether an undo reverts the state. It does so even if no delivery is complete, because the summary omits
// delivery counts and pending dead letters. A group that the source lacks keeps its state, unless it has started after the
// cutover.
func (p shareProgress) drilled() bool {
	m := p.partition.Mirror()
	return p.used() && !p.Replaced.Outlasts(sharestate.Copy{TruncatedEpoch: m.GetTruncatedEpoch(), OwnEpoch: m.GetOwnEpoch()})
}

// addShareState adds the copied start offsets of a share group with their topics, and marks it if it has moved here.
func (g *Groups) addShareState(ctx context.Context, img *metadata.Image, topics map[string]bool, copied *group.CopiedGroup) {
	for id, partitions := range copied.Shared {
		t := img.TopicByID(id)
		if t == nil || !topics[t.Name] {
			continue
		}
		progress, _ := g.readProgress(ctx, copied.ID, t, partitions) // the list omits what is unavailable
		before := len(copied.Offsets)
		for _, p := range progress {
			if p.StartOffset >= 0 && !delivered(img, p.key, p.Summary) {
				copied.Offsets = append(copied.Offsets, group.Offset{TopicID: t.ID, Partition: p.key.Partition, Offset: p.StartOffset})
			}
		}
		if len(copied.Offsets) > before {
			copied.Topics = append(copied.Topics, t.Name)
		}
		copied.Moved = copied.Moved || slices.ContainsFunc(progress, shareProgress.moved)
	}
}

// revertShareGroups resets the share groups of a shard to the start offsets that were copied before a drill. With
// validateOnly, it adds them to resp instead.
func (g *Groups) revertShareGroups(ctx context.Context, shard int32, drill group.Drill, validateOnly bool, resp *mirrorv1.RevertResponse) error {
	groups, err := g.listShard(ctx, shard, nil)
	if err != nil {
		return err
	}
	for _, copied := range groups {
		starts, keeps, err := g.copiedStarts(ctx, copied, drill)
		id := []byte(copied.ID)
		switch {
		case !keeps || !validateOnly:
		case drill.Decisions[copied.ID] == group.RevertCommits: // the decision cannot apply
			resp.Undecided = append(resp.Undecided, id)
		default:
			resp.Kept = append(resp.Kept, id)
		}
		switch {
		case err != nil || len(starts) == 0:
		case validateOnly:
			resp.Reverted = append(resp.Reverted, id)
			if copied.HasMembers && !slices.ContainsFunc(resp.Active, func(active []byte) bool { return bytes.Equal(active, id) }) {
				resp.Active = append(resp.Active, id)
			}
		default:
			_, err = Await(ctx, g.SubmitWrite, copied.ID, func(m *group.Machine, now coordinator.Now, done func(struct{}, error)) coordinator.Result {
				return m.ResetShare(now, copied.ID, starts, func(err error) { done(struct{}{}, err) })
			})
		}
		if err != nil {
			return fmt.Errorf("cannot revert the offsets of a share group: %w", err)
		}
	}
	return nil
}

// copiedStarts returns the start offsets that a share group has replaced in the topics whose cutover is undone, and
// whether it keeps progress in any topic of the drill.
func (g *Groups) copiedStarts(ctx context.Context, copied group.CopiedGroup, drill group.Drill) (_ group.StartOffsets, keeps bool, _ error) {
	img, starts := g.Image(), group.StartOffsets{}
	for id, partitions := range copied.Shared {
		t := img.TopicByID(id)
		if t == nil || drill.Topics[t.Name].ID != id {
			continue
		}
		progress, err := g.readProgress(ctx, copied.ID, t, partitions)
		if err != nil {
			return nil, false, err
		}
		undone := drill.Topics[t.Name].Undone
		keeps = keeps || slices.ContainsFunc(progress, func(p shareProgress) bool { return p.used() && (!undone || !p.drilled()) })
		if !undone {
			continue
		}
		offsets := revertedStarts(progress)
		if g.settings.Config().ShareGroup(img.Config(metadata.ResourceGroup, copied.ID)).ReadCommitted {
			addAbortedStarts(offsets, progress, drill.Topics[t.Name].Aborted)
		}
		if len(offsets) > 0 {
			starts[id] = offsets
		}
	}
	return starts, keeps, nil
}

// addAbortedStarts resets the state that an undo would keep, if it may have archived records that the undo revives.
func addAbortedStarts(offsets map[int32]int64, progress []shareProgress, aborted map[int32]int64) {
	for _, p := range progress {
		first, found := aborted[p.key.Partition]
		if found && p.used() && !p.drilled() && (p.StartOffset > first || p.Completed > 0) {
			offsets[p.key.Partition] = min(p.StartOffset, first)
		}
	}
}

// revertedStarts returns the start offsets that an undo restores in the partitions of one topic.
//
// A group with start offsets in only some partitions, as after partitions were added while it was idle, reads the others from
// their start. share.auto.offset.reset could skip their records.
func revertedStarts(progress []shareProgress) map[int32]int64 {
	offsets, anyCopied := map[int32]int64{}, slices.ContainsFunc(progress, shareProgress.copied)
	for _, p := range progress {
		switch {
		case !p.drilled():
		case anyCopied:
			offsets[p.key.Partition] = max(p.Replaced.StartOffset, 0)
		default:
			offsets[p.key.Partition] = p.Replaced.StartOffset
		}
	}
	return offsets
}

// KeepReset runs a client's reset of a share group, and stops mirrors from replacing those start offsets. It first reads their state
// as a leader does before its first delivery, so that the group counts as moved, and an undo knows the copied start offsets.
func (g *Groups) KeepReset(ctx context.Context, groupID string, offsets group.StartOffsets, reset func() error) error {
	keys := g.copiedKeys(groupID, offsets)
	if len(keys) == 0 {
		return reset()
	}
	unlock, err := g.shareStarts.lock(ctx, groupID)
	if err != nil {
		return err
	}
	defer unlock()
	unset, err := g.withoutStart(ctx, keys)
	if err != nil {
		return coordinator.ErrLoading
	}
	// This creates the missing state, and rejects a group with members.
	_, err = Await(ctx, g.SubmitWrite, groupID, func(m *group.Machine, now coordinator.Now, done func(struct{}, error)) coordinator.Result {
		return m.ResetShare(now, groupID, unset, func(err error) { done(struct{}{}, err) })
	})
	if err != nil {
		return err
	}
	err = eachKey(keys, func(key sharestate.Key) error {
		_, epoch := g.settings.ShareState.leadership(key)
		_, _, err := g.settings.ShareState.Read(ctx, key, epoch)
		return err
	})
	if err != nil {
		return coordinator.ErrLoading
	}
	return reset()
}

// withoutStart returns delivery.NoOffset for the share partitions that have no start offset.
func (g *Groups) withoutStart(ctx context.Context, keys []sharestate.Key) (group.StartOffsets, error) {
	var mu sync.Mutex
	unset := group.StartOffsets{}
	err := eachKey(keys, func(key sharestate.Key) error {
		s, err := g.settings.ShareState.Summary(ctx, key)
		if err != nil || s.StartOffset >= 0 {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if unset[key.Topic] == nil {
			unset[key.Topic] = map[int32]int64{}
		}
		unset[key.Topic][key.Partition] = delivery.NoOffset
		return nil
	})
	return unset, err
}

// copiedKeys returns the share partitions of a reset that a mirror is copying.
func (g *Groups) copiedKeys(groupID string, offsets group.StartOffsets) (keys []sharestate.Key) {
	img := g.Image()
	for topic, starts := range offsets {
		for index := range starts {
			if p := img.Partition(topic, index); p != nil && p.Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_COPYING {
				keys = append(keys, sharestate.Key{Group: groupID, Topic: topic, Partition: index})
			}
		}
	}
	return keys
}

func eachKey(keys []sharestate.Key, run func(sharestate.Key) error) error {
	var calls errgroup.Group
	calls.SetLimit(maxStateChanges)
	for _, key := range keys {
		calls.Go(func() error { return run(key) })
	}
	return calls.Wait()
}
