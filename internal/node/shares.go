package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/share/fetch"
)

// newShares returns the manager that delivers this node's partitions to share groups.
func (n *Node) newShares() *fetch.Manager {
	m := fetch.New(fetch.Options{
		NodeID: n.cfg.NodeID, Replicas: n.replicas, Store: n.shareState, DeadLetters: n.deadLetters, Image: n.cluster.Image,
		Settings: n.cfg.ShareGroup, MaxSessions: int(n.cfg.ShareMaxSessions), Budget: n.shareBudget("leader", n.cfg.MemoryLimit/4),
		Clock: n.env.Clock, Logger: n.loggers.Logger("share"), Registerer: n.env.Registry,
	})
	n.shareState.OnResume(m.Resume)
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
