package listener

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

// metrics are a listener's counters.
type metrics struct {
	open              prometheus.Gauge
	accepted, garbage prometheus.Counter
	handshakes        prometheus.Counter     // failed handshakes
	rejected, blocked *prometheus.CounterVec // by reason; see limits.go
}

func newMetrics(r prometheus.Registerer, a *memory.Account) *metrics {
	m := &metrics{
		open: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_kafka_connections", Help: "Open client connections.",
		}),
		accepted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_kafka_connections_accepted_total", Help: "Client connections accepted.",
		}),
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_kafka_connections_refused_total", Help: "Client connections rejected, by reason: per-IP connection limit, connection " +
				"rate quota, or shutdown.",
		}, []string{"reason"}),
		blocked: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_kafka_accept_blocked_seconds_total", Help: "Time that connections waited to be accepted, by the property that limited them.",
		}, []string{"reason"}),
		garbage: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_kafka_connections_garbage_total", Help: "Client connections closed because they sent data that is not a Kafka request.",
		}),
		handshakes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_kafka_tls_handshake_failures_total", Help: "Client connections closed because the TLS handshake failed or the " +
				"certificate maps to no user.",
		}),
	}
	for _, why := range []string{byStop, byIP, byQuota} {
		m.rejected.WithLabelValues(why)
	}
	for _, why := range []string{byTotal, byRate} {
		m.blocked.WithLabelValues(why)
	}
	gauge := func(name, help string, f func() int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(f()) })
	}
	r.MustRegister(
		gauge("chronik_client_memory_bytes", "Memory currently held by client requests and responses.", a.Used),
		gauge("chronik_client_memory_limit_bytes", "Memory limit for client requests and responses, derived from queued.max.request.bytes "+
			"and memory.limit.", a.Limit),
		gauge("chronik_client_memory_waiting", "Requests waiting for memory.", func() int64 { return int64(a.Waiting()) }),
	)
	r.MustRegister(m.open, m.accepted, m.rejected, m.blocked, m.garbage, m.handshakes)
	return m
}
