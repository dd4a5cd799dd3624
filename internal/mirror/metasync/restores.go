package metasync

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// copyRestores copies the state of the topics that the source has restored from a backup. Without their pause of retention, a cutover
// would delete old records. Without their producer barriers, it would drop new batches as duplicates of restored ones.
func (p *pass) copyRestores(ctx context.Context, r *reading) {
	restores := p.readRestores(ctx)
	if restores == nil {
		return
	}
	pauses, barriers := map[string]int64{}, map[string]*adminv1.TopicBarriers{}
	for _, restored := range restores.GetTopics() {
		pauses[restored.GetTopic()] = restored.GetRetentionResumesMs()
	}
	for _, listed := range restores.GetBarriers() {
		barriers[listed.GetTopic()] = listed
	}
	var commands []*clusterv1.Command
	for _, t := range r.topics {
		if from := changedRestore(t, r.listed[t.Name], pauses[t.Name], barriers[t.Name]); from != nil {
			commands = append(commands, &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{
				SyncMirrorTopic: &clusterv1.SyncMirrorTopic{Mirror: p.name, Topic: from},
			}})
		}
	}
	for _, err := range p.submitAll(ctx, commands) {
		if err != nil {
			p.notes.fail(fmt.Errorf("cannot copy the state of a restored topic: %w", err))
		}
	}
}

// changedRestore returns nil if a copy has the state of its source. barriers may be nil.
func changedRestore(t *metadata.Topic, listed *sourceTopic, pausedUntil int64, barriers *adminv1.TopicBarriers) *clusterv1.MirrorSourceTopic {
	if !listed.feeds(t) {
		return nil
	}
	var until *int64
	if pausedUntil != t.Mirror.GetRetainUntilMs() && pausedUntil != math.MaxInt64 { // the maximum lasts until a restore ends
		until = &pausedUntil
	}
	changed := slices.DeleteFunc(barriers.GetBarriers(), func(b *clusterv1.MirrorBarrier) bool {
		i := int(b.GetPartition())
		return i < 0 || i >= len(t.Partitions) || !t.Partitions[i].LacksBarrier(b) || !bytes.Equal(barriers.GetTopicId(), listed.id[:])
	})
	if until == nil && len(changed) == 0 {
		return nil
	}
	return &clusterv1.MirrorSourceTopic{
		Name: t.Name, SourceTopicId: listed.id[:], LeaderEpochs: listed.epochs[:min(len(listed.epochs), len(t.Partitions))],
		RetainUntilMs: until, Barriers: changed,
	}
}

// readRestores returns nil if the source is another product, or does not respond.
func (p *pass) readRestores(ctx context.Context) *adminv1.DescribeRestoresResponse {
	if p.img.Load().FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby {
		return nil
	}
	if versions, err := p.readVersions(ctx); err != nil || !supportsMirrors(versions) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	describe := &adminv1.Request_DescribeRestores{DescribeRestores: &adminv1.DescribeRestoresRequest{Barriers: true}}
	resp, err := client.Call(ctx, p.client, &adminv1.Request{Operation: describe})
	if err != nil {
		p.log.Debug("cannot list the source's restored topics; retrying", "error", err)
	}
	return resp.GetDescribeRestores()
}
