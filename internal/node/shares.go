package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/share/deadletter"
	"github.com/chronik-stream/chronik/internal/share/fetch"
	"github.com/chronik-stream/chronik/internal/share/waitcheck"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// shareGroups has the components of share groups.
type shareGroups struct {
	state       *binding.ShareState
	deadLetters *deadletter.Writer
	delivery    *fetch.Manager
	waitCheck   *waitcheck.Checker
}

func (n *Node) buildShares() {
	n.shares.state, n.shares.deadLetters = n.newShareStores()
	n.shares.delivery = n.newShares()
	n.shares.waitCheck = waitcheck.New(waitcheck.Options{
		Image: n.cluster.Image, Group: n.cfg.ShareGroup, Topic: n.live.Topic, Keys: n.shares.state.Keys,
	})
}

func (s *shareGroups) components() []component {
	return []component{
		{name: "share state", stage: recovered, run: s.state.Run, images: s.state, problems: s.state.Problems},
		{name: "dead letters", stage: recovered, run: s.deadLetters.Run, problems: s.deadLetters.Problems},
		{name: "share delivery", stage: recovered, run: s.delivery.Run, images: s.delivery, problems: s.delivery.Problems},
		{name: "share wait check", stage: recovered, run: s.waitCheck.Run, problems: s.waitCheck.Problems},
	}
}

// newShareStores returns the share coordinator and the dead-letter writer, connected to those of the other nodes.
func (n *Node) newShareStores() (*binding.ShareState, *deadletter.Writer) {
	c := n.cfg
	o := n.coordinatorOptions("share", binding.TopicSettings{
		Partitions:        c.ShareTopicPartitions,
		ReplicationFactor: c.ShareTopicReplicationFactor,
		SegmentBytes:      max(c.ShareTopicSegmentBytes, minSegmentBytes),
		WriteTimeout:      c.ShareWriteTimeout,
	})
	budget := n.shareBudget("coordinator", c.MemoryLimit/groupMemoryShare)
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

// newShares returns the manager that delivers this node's partitions to share groups.
func (n *Node) newShares() *fetch.Manager {
	m := fetch.New(fetch.Options{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Store: n.shares.state, DeadLetters: n.shares.deadLetters, Image: n.cluster.Image,
		Settings: n.cfg.ShareGroup, MaxSessions: int(n.cfg.ShareMaxSessions), Budget: n.shareBudget("leader", n.cfg.MemoryLimit/4),
		Clock: n.env.Clock, Logger: n.loggers.Logger("share"), Registerer: n.env.Registry,
	})
	n.shares.state.OnResume(m.Resume)
	n.shares.state.OnWaits(m.Waits)
	return m
}

// shareBudget returns the memory budget for the share partitions that this node has in a role, and exports it.
func (n *Node) shareBudget(role string, limit int64) *memory.Budget {
	budget := &memory.Budget{Limit: limit}
	gauge := func(name, help string, value func() int64) {
		opts := prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: prometheus.Labels{"role": role}}
		n.env.Registry.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return float64(value()) }))
	}
	gauge("chronik_share_memory_bytes", "Estimated memory of share partitions, by role: leader or coordinator.", budget.Used)
	gauge("chronik_share_memory_limit_bytes", "Limit of chronik_share_memory_bytes, derived from memory.limit. 0 means no limit.",
		func() int64 { return limit })
	return budget
}
