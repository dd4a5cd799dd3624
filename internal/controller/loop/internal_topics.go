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
	// internalCheck is how often the controller looks whether internal topics lack replicas.
	internalCheck = time.Second
	// internalAtOnce is how many of their partitions are copied at a time.
	internalAtOnce = 5
)

// watchInternal gives internal topics more replicas when the cluster has been upgraded or has more nodes, until ctx ends. Their users do not know that they
// exist, and could not read their groups' offsets any more if the only copy were lost. Who takes replicas away after that, as before a node leaves, does not
// get them back, unless the controller's process was started later. Every node looks, because any may be the next controller.
func (l *Loop) watchInternal(ctx context.Context) {
	enough := map[string]int{} // for how many nodes a topic has had all replicas
	for clock.Sleep(ctx, internalCheck) == nil {
		img := l.o.Host.Image()
		nodes, all := len(img.DataBrokers())-len(img.ClosedNodes()), true
		for _, b := range img.DataBrokers() {
			all = all && b.Active()
		}
		for _, t := range metadata.InternalTopics() {
			name := t.Name
			if enough[name] == nodes || !t.Enabled(img) || slices.Contains(l.o.FixedReplication, name) {
				continue
			}
			moves := controller.MoreReplicas(img, name, internalAtOnce)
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

// settled reports whether a topic is there, with a leader for each partition, and none is on its way to more replicas.
func settled(img *metadata.Image, topic string) bool {
	t := img.TopicByName(topic)
	return t != nil && img.Replicates() && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
		return p.Leader == metadata.NoLeader || len(p.Adding) > 0
	})
}
