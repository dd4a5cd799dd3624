package replica

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/storage"
)

// overdueMargin is how long a coordinator may need to abort a transaction that has timed out. Kafka allows the same.
const overdueMargin = 5 * time.Minute

// OverdueTransaction returns the oldest open transaction of a partition that this broker leads, and whether it
// has been open for longer than transaction.max.timeout.ms plus overdueMargin. An overdue transaction either
// hangs, or its coordinator cannot write the marker. It blocks read_committed consumers.
func (p *Partition) OverdueTransaction() (storage.OpenTransaction, bool) {
	v := p.view.Load()
	if v.err != nil || !v.access.ServesReads() {
		return storage.OpenTransaction{}, false
	}
	t, open := v.log.OldestTransaction()
	return t, open && p.manager.overdue(t)
}

func (m *Manager) overdue(t storage.OpenTransaction) bool {
	return t.Age > m.opts.MaxTransactionTimeout+overdueMargin
}

var (
	openPartitionsDesc = prometheus.NewDesc("chronik_replica_open_transaction_partitions",
		"Partitions led by this broker that have an open transaction.", nil, nil)
	overduePartitionsDesc = prometheus.NewDesc("chronik_replica_overdue_transaction_partitions",
		"Partitions led by this broker with a transaction that has been open for five minutes longer than transaction.max.timeout.ms.", nil, nil)
	oldestTransactionDesc = prometheus.NewDesc("chronik_replica_oldest_transaction_age_seconds",
		"Age of the oldest open transaction across the partitions that this broker leads.", nil, nil)
	stableLagDesc = prometheus.NewDesc("chronik_replica_last_stable_offset_lag",
		"Maximum distance from the last stable offset to the high watermark across the partitions that this broker leads.", nil, nil)
)

// transactionMetrics collects the state of transactions in one pass over the partitions.
type transactionMetrics struct{ manager *Manager }

// Describe implements prometheus.Collector.
func (transactionMetrics) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{openPartitionsDesc, overduePartitionsDesc, oldestTransactionDesc, stableLagDesc} {
		c <- d
	}
}

// Collect implements prometheus.Collector.
func (tm transactionMetrics) Collect(c chan<- prometheus.Metric) {
	var open, overdue, lag int64
	var oldest time.Duration
	for _, p := range tm.manager.all() {
		v := p.view.Load()
		if v.err != nil || !v.access.ServesReads() {
			continue
		}
		hw, stable := p.watermarks(v.log)
		lag = max(lag, hw-stable)
		if t, ok := v.log.OldestTransaction(); ok {
			open, oldest = open+1, max(oldest, t.Age)
			if tm.manager.overdue(t) {
				overdue++
			}
		}
	}
	c <- prometheus.MustNewConstMetric(openPartitionsDesc, prometheus.GaugeValue, float64(open))
	c <- prometheus.MustNewConstMetric(overduePartitionsDesc, prometheus.GaugeValue, float64(overdue))
	c <- prometheus.MustNewConstMetric(oldestTransactionDesc, prometheus.GaugeValue, oldest.Seconds())
	c <- prometheus.MustNewConstMetric(stableLagDesc, prometheus.GaugeValue, float64(lag))
}
