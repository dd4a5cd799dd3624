package fetch

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

type metrics struct {
	sessions                                      prometheus.Gauge
	delivered, redelivered, expired, failedWrites prometheus.Counter
	rejected, exhausted                           prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		r.MustRegister(c)
		return c
	}
	sessions := prometheus.NewGauge(prometheus.GaugeOpts{Name: "chronik_share_sessions", Help: "Open share sessions."})
	letters := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_share_dead_letters_total", Help: "Records written to dead-letter topics, by cause: rejected or exhausted.",
	}, []string{"cause"})
	r.MustRegister(sessions, letters)
	return &metrics{
		sessions:     sessions,
		delivered:    counter("chronik_share_deliveries_total", "Records delivered to share consumers, including redeliveries."),
		redelivered:  counter("chronik_share_redeliveries_total", "Records delivered to share consumers with a delivery count above 1."),
		expired:      counter("chronik_share_expired_locks_total", "Records whose lock expired before they were acknowledged."),
		failedWrites: counter("chronik_share_state_write_failures_total", "Failed writes of share partition state."),
		rejected:     letters.WithLabelValues("rejected"),
		exhausted:    letters.WithLabelValues("exhausted"),
	}
}

func (m *metrics) countDeliveries(a delivery.Acquisition) {
	m.delivered.Add(float64(a.Records))
	for _, r := range a.Ranges {
		if r.Deliveries > 1 {
			m.redelivered.Add(float64(r.Len()))
		}
	}
}

func (m *metrics) deadLetters(exhausted bool) prometheus.Counter {
	if exhausted {
		return m.exhausted
	}
	return m.rejected
}
