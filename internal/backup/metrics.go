package backup

import "github.com/prometheus/client_golang/prometheus"

// The values of the label "operation".
const (
	opPut    = "put"
	opGet    = "get"
	opList   = "list"
	opDelete = "delete"
)

type metrics struct {
	requests      *prometheus.CounterVec
	uploadedBytes prometheus.Counter
	failures      prometheus.Counter
}

func newMetrics(m *Manager) *metrics {
	s := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_backup_requests_total", Help: "Requests to the object store for writing, listing and expiring restore points.",
		}, []string{"operation"}),
		uploadedBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_backup_uploaded_bytes_total", Help: "Bytes written to the object store for restore points.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_backup_failed_attempts_total", Help: "Attempts to write a restore point that failed and were retried.",
		}),
	}
	for _, op := range []string{opPut, opGet, opList, opDelete} {
		s.requests.WithLabelValues(op)
	}
	m.o.Registerer.MustRegister(s.requests, s.uploadedBytes, s.failures,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_backup_newest_point_age_seconds",
			Help: "The age of the newest complete restore point or, without one, how long this node has waited for it. 0 while backups are disabled.",
		}, func() float64 { return m.age().Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_backup_interval_seconds", Help: "The value of backup.interval.ms, in seconds.",
		}, func() float64 { return m.o.Settings().Interval.Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_backup_catalog_bytes", Help: "Estimated memory of the backup catalog. 0 except on the backup coordinator.",
		}, func() float64 { return float64(m.budget.Used()) }),
		erasureLag{m, prometheus.NewDesc("chronik_backup_erasure_lag_seconds",
			"New restore points refer to no record that was removed longer ago than this. It should not exceed "+
				"backup.erasure.delay.ms by much. Only the backup coordinator reports it, once it has a complete point.", nil, nil)},
	)
	return s
}

// erasureLag has no value while the lag is unknown, because 0 would report that all removed records are erased.
type erasureLag struct {
	manager *Manager
	desc    *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (l erasureLag) Describe(out chan<- *prometheus.Desc) { out <- l.desc }

// Collect implements prometheus.Collector.
func (l erasureLag) Collect(out chan<- prometheus.Metric) {
	until := l.manager.erasedUntil.Load()
	if until == 0 {
		return
	}
	millis := max(l.manager.o.Clock.NowMillis()-until, 0)
	out <- prometheus.MustNewConstMetric(l.desc, prometheus.GaugeValue, float64(millis)/1000)
}
