package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/share/deadletter"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// newShareStores returns the share coordinator and the dead-letter writer, connected to those of the other nodes.
func (n *Node) newShareStores() (*binding.ShareState, *deadletter.Writer) {
	c := n.cfg
	o := n.coordinatorOptions("share", binding.TopicSettings{
		Partitions:        c.ShareTopicPartitions,
		ReplicationFactor: c.ShareTopicReplicationFactor,
		SegmentBytes:      max(c.ShareTopicSegmentBytes, minSegmentBytes),
		WriteTimeout:      c.ShareWriteTimeout,
	})
	budget := n.shareBudget("coordinator", c.MemoryLimit/16)
	state := binding.NewShareState(o, int(c.ShareTopicMinISR), budget, n.cluster, sharerpc.NewStateClient(n.cluster.Conn))
	deadLetters := deadletter.New(deadletter.Options{
		NodeID: c.NodeID, Image: n.cluster.Image, Config: n.live.Config, Replicas: n.replicas, Memory: n.memory,
		Peers: sharerpc.NewDeadLetterClient(n.cluster.Conn), Clock: n.env.Clock, Logger: o.Logger,
		CreateTopic: func(ctx context.Context, topic *clusterv1.CreateTopics_Topic) (*metadata.Topic, error) {
			return binding.CreateTopic(ctx, n.cluster, topic)
		},
	})
	n.env.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_share_stuck_partitions", Help: "Share partitions of this leader that keep failing to write their dead letters.",
	}, func() float64 { return float64(len(deadLetters.Stuck())) }))
	sharerpc.Register(n.cluster, state.Serve, deadLetters.Serve)
	return state, deadLetters
}
