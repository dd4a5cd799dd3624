package metasync

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// whileInputIsKept is the MirrorTopic.retain_until_ms of a copy that keeps deleted input. The pause then ends with the local limit.
const whileInputIsKept = math.MaxInt64 - 1

// copyRestores copies the state of the topics that the source has restored from a backup. Without their pause of retention, a cutover
// would delete old records. Without their producer barriers, it would drop new batches as duplicates of restored ones.
// The copies that keep input which the source has deleted need the pause too.
func (p *pass) copyRestores(ctx context.Context, r *reading) {
	states, known := p.readRestores(ctx)
	if !known {
		return
	}
	var commands []*clusterv1.Command
	for _, t := range r.topics {
		until := states[t.Name].GetRetainUntilMs()
		if p.keptInput[t.ID] {
			until = whileInputIsKept
		}
		if from := changedRestore(t, r.listed[t.Name], until, states[t.Name]); from != nil {
			commands = append(commands, &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{
				SyncMirrorTopic: &clusterv1.SyncMirrorTopic{Mirror: p.name, Topic: from},
			}})
		}
	}
	for _, err := range p.submitAll(ctx, commands) {
		if err != nil {
			p.notes.fail(fmt.Errorf("cannot store the pause of retention or the producer barriers of a topic: %w", err))
		}
	}
}

// changedRestore returns nil if a copy has the state of its source. state may be nil.
func changedRestore(t *metadata.Topic, listed *sourceTopic, pausedUntil int64, state *adminv1.RestoredState) *clusterv1.MirrorSourceTopic {
	if !listed.feeds(t) {
		return nil
	}
	var until *int64
	if pausedUntil != t.Mirror.GetRetainUntilMs() {
		until = &pausedUntil
	}
	changed := slices.DeleteFunc(state.GetBarriers(), func(b *clusterv1.MirrorBarrier) bool {
		i := int(b.GetPartition())
		return i < 0 || i >= len(t.Partitions) || !t.Partitions[i].LacksBarrier(b) || !bytes.Equal(state.GetTopicId(), listed.id[:])
	})
	if until == nil && len(changed) == 0 {
		return nil
	}
	return &clusterv1.MirrorSourceTopic{
		Name: t.Name, SourceTopicId: listed.id[:], LeaderEpochs: listed.epochs[:min(len(listed.epochs), len(t.Partitions))],
		RetainUntilMs: until, Barriers: changed,
	}
}

// readRestores returns the states by topic. Only Chronik has them.
func (p *pass) readRestores(ctx context.Context) (states map[string]*adminv1.RestoredState, known bool) {
	if p.img.Load().FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby {
		return nil, false
	}
	if versions, err := p.readVersions(ctx); err != nil || !supportsMirrors(versions) {
		return nil, err == nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	list := &adminv1.Request_ListRestoredStates{ListRestoredStates: &adminv1.ListRestoredStatesRequest{}}
	resp, err := client.Call(ctx, p.client, &adminv1.Request{Operation: list})
	if err != nil {
		p.log.Debug("cannot list the source's restored topics; retrying", "error", err)
		return nil, !isOutage(err) && !source.Unreachable(err) // a gateway or release 0.4.0 rejects the request
	}
	states = map[string]*adminv1.RestoredState{}
	for _, state := range resp.GetListRestoredStates().GetStates() {
		states[state.GetTopic()] = state
	}
	return states, true
}
