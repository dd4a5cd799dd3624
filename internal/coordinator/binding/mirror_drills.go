package binding

import (
	"context"
	"math"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// RevertOffsets takes back the commits of a drill, whose results an undo is about to discard. It covers the groups in
// some partitions of __consumer_offsets, which this broker must lead.
func (g *Groups) RevertOffsets(ctx context.Context, req *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error) {
	if err := g.o.Quorum.Sync(ctx); err != nil { // the image must have the caller's cutovers
		return nil, err
	}
	drill, resp := drillOf(g.Image(), req), &mirrorv1.RevertResponse{}
	for _, partition := range req.GetPartitions() {
		err := g.shards.Await(ctx, partition)
		switch {
		case err != nil:
		case req.GetValidateOnly():
			err = g.planRevert(ctx, partition, drill, resp)
		default:
			err = g.revertShard(ctx, partition, drill)
		}
		if err == nil {
			err = g.revertShareGroups(ctx, partition, drill, req.GetValidateOnly(), resp)
		}
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// drillOf starts the drill in the mirror's other topics only with a failover. Consumers usually move here after a promotion.
func drillOf(img *metadata.Image, req *mirrorv1.RevertRequest) group.Drill {
	topics, failover, cutover := map[string]group.DrillTopic{}, int64(math.MaxInt64), int64(math.MaxInt64)
	for _, name := range req.GetTopics() {
		t := img.TopicByName(name)
		if t == nil || t.Mirror.GetMirror() != req.GetMirror() || t.Mirroring() {
			continue
		}
		topics[name] = group.DrillTopic{ID: t.ID, Undone: true, CutoverMillis: t.Mirror.GetSinceMs(), Aborted: firstAborted(t)}
		cutover = min(cutover, t.Mirror.GetSinceMs())
		if t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER {
			failover = min(failover, t.Mirror.GetSinceMs())
		}
	}
	for t := range img.MirrorTopics(req.GetMirror()) {
		switch topic := topics[t.Name]; {
		case topic.Undone:
			topic.SinceMillis = min(failover, t.Mirror.GetSinceMs())
			topics[t.Name] = topic
		case t.Mirroring():
			topics[t.Name] = group.DrillTopic{ID: t.ID, SinceMillis: failover}
		case t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER:
			topics[t.Name] = group.DrillTopic{ID: t.ID, SinceMillis: failover, UntilMillis: t.Mirror.GetSinceMs()}
		}
	}
	decisions := map[string]group.Decision{}
	for _, id := range req.GetKeepGroups() {
		decisions[string(id)] = group.KeepCommits
	}
	for _, id := range req.GetRevertGroups() {
		decisions[string(id)] = group.RevertCommits
	}
	return group.Drill{Topics: topics, DiscardMillis: cutover, Decisions: decisions}
}

func firstAborted(t *metadata.Topic) map[int32]int64 {
	firsts := map[int32]int64{}
	for _, p := range t.Partitions {
		for i, aborted := range p.Mirror().GetAborted() {
			if i == 0 || aborted.GetFirstOffset() < firsts[p.Index] {
				firsts[p.Index] = aborted.GetFirstOffset()
			}
		}
	}
	return firsts
}

func (g *Groups) planRevert(ctx context.Context, partition int32, drill group.Drill, resp *mirrorv1.RevertResponse) error {
	plan, err := Await(ctx, g.submitToShard, partition, func(m *group.Machine, _ coordinator.Now, done func(group.Reversion, error)) coordinator.Result {
		return m.PlanRevert(drill, done)
	})
	for _, id := range plan.Reverted {
		resp.Reverted = append(resp.Reverted, []byte(id))
	}
	for _, id := range plan.Kept {
		resp.Kept = append(resp.Kept, []byte(id))
	}
	for _, id := range plan.Undecided {
		resp.Undecided = append(resp.Undecided, []byte(id))
	}
	for _, id := range plan.Active {
		resp.Active = append(resp.Active, []byte(id))
	}
	return err
}

func (g *Groups) revertShard(ctx context.Context, partition int32, drill group.Drill) (err error) {
	for more := true; more && err == nil; {
		more, err = Await(ctx, g.submitToShard, partition, func(m *group.Machine, _ coordinator.Now, done func(bool, error)) coordinator.Result {
			return m.Revert(drill, done)
		})
	}
	return err
}
