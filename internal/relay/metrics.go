package relay

import "github.com/prometheus/client_golang/prometheus"

// The steps at which the relay can fail.
const (
	stepHold   = "hold"
	stepWait   = "wait"
	stepUpload = "upload"
	stepStage  = "stage"
	stepRedeem = "redeem"
	stepDelete = "delete"
)

type metrics struct {
	direct, stored     prometheus.Counter
	requests, failures *prometheus.CounterVec
}

func newMetrics(registerer prometheus.Registerer, r *Relay) *metrics {
	counter := func(name, help, label string, values ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
		for _, v := range values {
			c.WithLabelValues(v)
		}
		registerer.MustRegister(c)
		return c
	}
	crossed := counter("chronik_zone_replicated_bytes_total",
		"Bytes of batches that this leader has replicated to followers in other racks, by path: direct or store.", "path")
	registerer.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_zone_relay_memory_bytes", Help: "Memory of the batches that the zone relay holds or has staged.",
		}, func() float64 { return float64(r.memory.used.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_zone_relay_failed_paths", Help: "Paths that this leader bypasses: its own uploads, and the downloads of each follower.",
		}, func() float64 { return float64(r.health.bypassed()) }),
	)
	return &metrics{
		direct: crossed.WithLabelValues("direct"), stored: crossed.WithLabelValues("store"),
		requests: counter("chronik_zone_relay_requests_total",
			"Requests of the zone relay to the object store, without retries, by operation.", "operation", "put", "get", "delete", "list"),
		failures: counter("chronik_zone_relay_failures_total",
			"Failures of the zone relay, by step: hold (no memory), wait (a short request timeout), upload, stage, redeem or delete.", "step",
			stepHold, stepWait, stepUpload, stepStage, stepRedeem, stepDelete),
	}
}

// Sent counts the bytes of batches that went to a follower directly, and those that its tickets have replaced.
func (r *Relay) Sent(follower int32, direct, stored int) {
	if r.inOtherZone(r.opts.Image(), follower) {
		r.metrics.direct.Add(float64(direct))
		r.metrics.stored.Add(float64(stored))
	}
}
