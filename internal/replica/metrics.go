package replica

import (
	"strconv"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are a manager's counters. They are summed over all partitions to bound the number of series.
type metrics struct {
	appendedBytes          atomic.Uint64 // bytes of batches appended as leader
	created, deleted, lost prometheus.Counter
	renewed, recopied      prometheus.Counter
	isrShrinks, isrExpands prometheus.Counter
}

func newMetrics(r prometheus.Registerer, m *Manager) *metrics {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		r.MustRegister(c)
		return c
	}
	gauge := func(name, help string, counts func(p *Partition, v *view) bool) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			n := 0
			for _, p := range m.all() {
				if counts(p, p.view.Load()) {
					n++
				}
			}
			return float64(n)
		}))
	}
	gauge("chronik_replica_partitions", "Partitions with a replica on this broker.",
		func(*Partition, *view) bool { return true })
	gauge("chronik_replica_leaders", "Partitions that this broker leads and serves.",
		func(_ *Partition, v *view) bool { return v.err == nil })
	gauge("chronik_replica_offline", "Partitions whose log on this broker is missing or has failed.",
		func(_ *Partition, v *view) bool { return v.offline })
	gauge("chronik_replica_under_replicated", "Under-replicated partitions led by this broker. Replicas that a reassignment is adding are not counted.",
		func(p *Partition, v *view) bool { return v.err == nil && p.underReplicated() })
	gauge("chronik_replica_under_min_isr", "Partitions led by this broker whose ISR is smaller than min.insync.replicas. They reject acks=all writes.",
		func(_ *Partition, v *view) bool { return v.err == nil && !v.inSync })
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_replica_broken_links", Help: "Active brokers with which this broker has lost contact on the Raft port.",
	}, func() float64 { return float64(len(m.BrokenLinks())) }))
	r.MustRegister(&lags{m, prometheus.NewDesc("chronik_replica_follower_lag",
		"Maximum lag of the follower, in records, across the partitions that this broker leads.", []string{"follower"}, nil)})
	r.MustRegister(transactionMetrics{m})
	v := &metrics{
		created:    counter("chronik_replica_logs_created_total", "Logs created for new partitions."),
		deleted:    counter("chronik_replica_logs_deleted_total", "Logs deleted with their partitions."),
		lost:       counter("chronik_replica_logs_lost_total", "Partitions whose log should be on this broker but is missing."),
		renewed:    counter("chronik_replica_logs_renewed_total", "Failed logs that were recovered, or recreated to be copied from the partition leader."),
		recopied:   counter("chronik_replica_logs_recopied_total", "Logs discarded and copied again because the replica may have missed a tombstone or transaction marker, or compacted records in favor of lost ones."),
		isrShrinks: counter("chronik_replica_isr_shrinks_total", "ISR changes in which this broker, as leader, removed replicas."),
		isrExpands: counter("chronik_replica_isr_expands_total", "ISR changes in which this broker, as leader, added replicas."),
	}
	r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "chronik_replica_appended_bytes_total", Help: "Bytes of batches appended as leader."},
		func() float64 { return float64(v.appendedBytes.Load()) }))
	return v
}

// underReplicated reports whether this broker leads the partition and its ISR is smaller than its number of
// replicas, not counting those that a reassignment is adding.
func (p *Partition) underReplicated() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead != nil && len(p.lead.isr) < len(p.want.state.Replicas)-len(p.want.state.Adding)
}

// lags collects the maximum lag of each follower across the partitions that this broker leads.
type lags struct {
	manager *Manager
	desc    *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (l *lags) Describe(c chan<- *prometheus.Desc) { c <- l.desc }

// Collect implements prometheus.Collector.
func (l *lags) Collect(c chan<- prometheus.Metric) {
	most := map[int32]int64{}
	for _, p := range l.manager.all() {
		p.lags(most)
	}
	for id, lag := range most {
		c <- prometheus.MustNewConstMetric(l.desc, prometheus.GaugeValue, float64(lag), strconv.Itoa(int(id)))
	}
}

// lags raises each follower's entry in the map most to its lag in this partition. A follower that has not
// fetched from this leader is assumed to lack the whole log.
func (p *Partition) lags(most map[int32]int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead == nil {
		return
	}
	for i := range p.lead.followers {
		f := &p.lead.followers[i]
		most[f.id] = max(most[f.id], p.log.End()-max(f.end, p.log.Start()))
	}
}
