package loop

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// leaderSettle is how long a preferred leader must have been in sync before it takes over.
	leaderSettle = 5 * time.Second
	// Leaderships move in batches that are leaderPause apart, so that clients do not all look for new leaders at
	// the same time. A batch has at least minLeaderBatch partitions, and more if that is needed to finish in
	// about leaderRounds batches.
	leaderPause    = 250 * time.Millisecond
	minLeaderBatch = 25
	leaderRounds   = 40
)

// watchLeaders periodically returns leadership to the preferred replicas, until ctx ends.
func (l *Loop) watchLeaders(ctx context.Context) {
	if l.opts.LeaderCheck < 0 {
		return
	}
	t := time.NewTicker(l.opts.LeaderCheck)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		l.placeLeaders(ctx)
	}
}

// placeLeaders elects the preferred leaders of the partitions that are misplaced both now and after
// leaderSettle.
func (l *Loop) placeLeaders(ctx context.Context) {
	first := l.misplaced()
	if len(first) == 0 || clock.Sleep(ctx, leaderSettle) != nil {
		return
	}
	var due []partitionName
	for name := range l.misplaced() {
		if _, before := first[name]; before && !l.mayLoseSchemas(ctx, name) {
			due = append(due, name)
		}
	}
	slices.SortFunc(due, partitionName.compare)
	if len(due) > 0 {
		l.log.Info("electing preferred leaders", "partitions", len(due))
	}
	for batch := range slices.Chunk(due, max(minLeaderBatch, len(due)/leaderRounds)) {
		cmd := &clusterv1.ElectLeaders{}
		for _, p := range batch {
			cmd.Topics = append(cmd.Topics, &clusterv1.ElectLeaders_Topic{Name: p.topic, Partitions: []int32{p.index}})
		}
		j, err := l.queue.put(&clusterv1.Command{Kind: &clusterv1.Command_ElectLeaders{ElectLeaders: cmd}})
		if err != nil {
			return // the next check or the next controller continues
		}
		select {
		case <-j.done:
		case <-ctx.Done():
			return
		}
		if clock.Sleep(ctx, leaderPause) != nil {
			return
		}
	}
}

func (l *Loop) mayLoseSchemas(ctx context.Context, name partitionName) bool {
	img := l.Image()
	if name.topic != metadata.SchemaRegistryTopic || l.opts.MayLoseSchemas == nil || img == nil {
		return false
	}
	t := img.TopicByName(name.topic)
	return t != nil && l.opts.MayLoseSchemas(ctx, t.Partitions[0].Leader)
}

type partitionName struct {
	topic string
	index int32
}

func (a partitionName) compare(b partitionName) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
}

// misplaced returns the partitions whose preferred replica could lead but does not. It returns none if this node
// is not the controller.
func (l *Loop) misplaced() map[partitionName]struct{} {
	img := l.Image()
	if img == nil {
		return nil
	}
	all := map[partitionName]struct{}{}
	for _, t := range controller.Misplaced(img, l.opts.Imbalance) {
		for _, p := range t.GetPartitions() {
			all[partitionName{t.GetName(), p}] = struct{}{}
		}
	}
	return all
}
