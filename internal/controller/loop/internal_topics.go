package loop

import (
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	// internalCheck is the interval between checks for internal topics that lack replicas.
	internalCheck = time.Second
	// internalConcurrency is how many partitions of an internal topic are copied concurrently.
	internalConcurrency = 5
)

// watchInternal adds replicas to internal topics after an upgrade or when the cluster grows, until ctx ends.
// Users rarely know of these topics, but would lose their committed offsets with the only copy.
//
// Once a topic has had all its replicas, an operator may remove some, for example before a node leaves. They are
// not added back until the number of nodes changes or this process restarts. Every node tracks this, because any
// node may become the controller.
func (l *Loop) watchInternal(ctx context.Context) {
	enough := map[string]int{} // by topic, the number of nodes at which it last had all its replicas
	for clock.Sleep(ctx, internalCheck) == nil {
		img := l.opts.Host.Image()
		nodes, all := len(img.DataBrokers())-len(img.ClosedNodes()), true
		for _, b := range img.DataBrokers() {
			all = all && b.Active()
		}
		for _, t := range metadata.InternalTopics() {
			name := t.Name
			if enough[name] == nodes || !t.Enabled(img) || slices.Contains(l.opts.FixedReplication, name) {
				continue
			}
			moves := controller.MoreReplicas(img, name, internalConcurrency)
			if moves == nil && all && settled(img, name) {
				enough[name] = nodes
			}
			if moves == nil || l.Image() == nil {
				continue
			}
			l.log.Info("adding replicas to internal topic", "topic", name, "partitions", len(moves.GetTopics()[0].GetPartitions()))
			// After an error another controller continues, or ctx has ended.
			_, _ = l.Decide(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: moves}})
		}
	}
}

// settled reports whether a topic exists, and all its partitions have a leader and no replicas being added.
func settled(img *metadata.Image, topic string) bool {
	t := img.TopicByName(topic)
	return t != nil && img.Replicates() && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
		return p.Leader == metadata.NoLeader || len(p.Adding) > 0
	})
}
