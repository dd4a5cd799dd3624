package balancer

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/controller/planner"
)

func (b *Balancer) registerMetrics() {
	b.started = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_balancer_moves_total", Help: "Partition moves that this controller has started, by reason: drain, racks, disk, replicas or leaders.",
	}, []string{"reason"})
	for reason := planner.ForDrain; reason <= planner.ForLeaders; reason++ {
		b.started.WithLabelValues(reason.String())
	}
	queued := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_balancer_queued_moves", Help: "Planned partition moves that have not started; 0 on nodes other than the controller.",
	}, func() float64 {
		if p := b.plan.Load(); p != nil {
			return float64(len(p.moves))
		}
		return 0
	})
	atRisk := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_partitions_at_rack_risk", Help: "Partitions that would fall below their min ISR with the loss of one rack, " +
			"although the racks allow a better spread; 0 on nodes other than the controller.",
	}, func() (partitions float64) {
		if img := b.opts.Controller.Image(); img != nil {
			for range img.AtRackRisk() {
				partitions++
			}
		}
		return partitions
	})
	b.opts.Registerer.MustRegister(b.started, queued, atRisk)
}
