package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// metrics holds the metrics of this node's Raft instance and of Submit. The controller loop, the transport and
// the stores have separate metrics.
type metrics struct {
	elected       prometheus.Counter
	restarts      prometheus.Counter
	fencedEntries prometheus.Counter
	submitSeconds prometheus.Histogram
	submitRetries prometheus.Counter
	catchUpMissed prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := &metrics{
		elected: counter("chronik_raft_elections_won_total", "Raft elections that this node won."),
		restarts: counter("chronik_raft_restarts_total", "In-place restarts of Raft, after a stalled write or a snapshot that "+
			"conflicted with the log."),
		fencedEntries: counter("chronik_controller_fenced_entries_total", "Metadata log entries dropped because they were decided in another term."),
		submitSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "chronik_controller_submit_seconds", Help: "Time from submitting a command on this node to receiving the controller's response.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14),
		}),
		submitRetries: counter("chronik_controller_submit_retries_total", "Commands that this node resent to a controller."),
		catchUpMissed: counter("chronik_controller_catch_up_missed_total", "Responses returned before this node's own metadata image "+
			"reflected the change."),
	}
	r.MustRegister(m.elected, m.restarts, m.fencedEntries, m.submitSeconds, m.submitRetries, m.catchUpMissed)
	return m
}

// watchRaft registers the gauges that read their values from the running Raft instance.
func (c *Cluster) watchRaft(r prometheus.Registerer) {
	gauge := func(name, help string, read func(*instance) float64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if inst := c.member.current.Load(); inst != nil {
				return read(inst)
			}
			return 0
		}))
	}
	gauge("chronik_raft_state", "Raft state of this node: 0 follower, 1 candidate, 2 leader, 3 stopped.",
		func(i *instance) float64 { return float64(i.raft.State()) })
	gauge("chronik_raft_term", "Current Raft term.", func(i *instance) float64 { return float64(i.raft.CurrentTerm()) })
	gauge("chronik_raft_commit_index", "Highest index of the metadata log known to be committed.",
		func(i *instance) float64 { return float64(i.raft.CommitIndex()) })
	gauge("chronik_raft_last_index", "Last index of the metadata log.", func(i *instance) float64 { return float64(i.raft.LastIndex()) })
	gauge("chronik_raft_applied_index", "Last index applied to the metadata image.", func(i *instance) float64 { return float64(i.raft.AppliedIndex()) })
	gauge("chronik_raft_last_contact_ms", "Milliseconds since the last contact with the Raft leader; 0 on the leader.", lastContact)
	gauge("chronik_raft_voters", "Voters of the metadata quorum.",
		func(i *instance) float64 { return float64(len(otherVoters(i.configuration(), NoNode))) })
	gauge("chronik_raft_quorum_rack_risk", "1 if the loss of one rack would take the metadata quorum although the racks allow better; otherwise 0.",
		func(*instance) float64 {
			if c.rackAtRisk() != "" {
				return 1
			}
			return 0
		})
	gauge("chronik_metadata_image_index", "Index of the metadata image published on this node.",
		func(*instance) float64 { return float64(c.Image().Index()) })
	gauge("chronik_controller_leaderless_partitions", "Partitions without a leader. Reported by the active controller; 0 on other nodes.",
		func(*instance) float64 { return float64(c.leaderless()) })
}

// leaderless returns how many partitions have no leader. It returns 0 unless the image names this node as the
// controller.
func (c *Cluster) leaderless() (n int) {
	img := c.Image()
	if controller, _ := img.Controller(); controller != c.opts.NodeID {
		return 0
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == metadata.NoLeader {
				n++
			}
		}
	}
	return n
}
