package tier

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// The values of the label "operation".
const (
	opPut    = "put"
	opGet    = "get"
	opList   = "list"
	opDelete = "delete"
)

// metrics are sums over partitions, so that their number is bounded.
type metrics struct {
	requests, failures *prometheus.CounterVec
	uploadedBytes      prometheus.Counter
}

func newMetrics(m *Manager) *metrics {
	r := m.o.Registerer
	usage := func(name, help string, field func(*Usage) int64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() (sum float64) {
			for _, l := range *m.leaders.Load() {
				if u := l.usage.Load(); u != nil {
					sum += float64(field(u))
				}
			}
			return sum
		}))
	}
	usage("chronik_tier_local_bytes", "Bytes on disk of the tiered partitions that this broker leads.",
		func(u *Usage) int64 { return u.LocalBytes })
	usage("chronik_tier_remote_bytes", "Bytes in the object store of the partitions that this broker leads.",
		func(u *Usage) int64 { return u.RemoteBytes })
	usage("chronik_tier_upload_lag_bytes", "Bytes in sealed segments that this broker has yet to upload.",
		func(u *Usage) int64 { return u.LagBytes })
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_tier_store_failing", Help: "1 if uploads to the object store fail, are stopped, or cannot be read back. 'cluster status' shows the cause.",
	}, func() float64 {
		if slices.ContainsFunc(append(m.storeProblems(), Disagreement(m.o.Cluster.Image())...), func(p problem.Problem) bool { return !p.Warning }) {
			return 1
		}
		return 0
	}))
	r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_tier_lost_offsets",
		Help: "Offsets of the partitions that this broker leads whose objects are missing or corrupt, and that are not on its disk.",
	}, func() float64 { return float64(m.lostOffsets()) }))
	byOperation := func(name, help string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"operation"})
		for _, op := range []string{opPut, opGet, opList, opDelete} {
			c.WithLabelValues(op)
		}
		return c
	}
	s := &metrics{
		requests: byOperation("chronik_tier_requests_total", "Requests to the object store for uploads, checks and sweeps."),
		failures: byOperation("chronik_tier_request_failures_total", "Failed requests to the object store for uploads, checks and sweeps."),
		uploadedBytes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_tier_uploaded_bytes_total", Help: "Bytes of data objects written to the object store.",
		}),
	}
	r.MustRegister(s.requests, s.failures, s.uploadedBytes)
	return s
}
