package loop

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	active        prometheus.Gauge
	queueDepth    *prometheus.GaugeVec
	entryCommands prometheus.Histogram
	entryBytes    prometheus.Histogram
	applySeconds  prometheus.Histogram
	mismatches    prometheus.Counter
	fenced        *prometheus.CounterVec
	lateness      prometheus.Histogram
	unclean       prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	histogram := func(name, help string, buckets []float64) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
	}
	seconds := prometheus.ExponentialBuckets(0.0005, 2, 14)
	m := &metrics{
		active: prometheus.NewGauge(prometheus.GaugeOpts{Name: "chronik_controller_active", Help: "1 on the active controller, 0 on other nodes."}),
		queueDepth: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "chronik_controller_queue_depth", Help: "Commands in the controller's queue, by class: urgent, broker or client.",
		}, []string{"class"}),
		entryCommands: histogram("chronik_controller_entry_commands", "Commands batched into one metadata log entry.", prometheus.ExponentialBuckets(1, 2, 13)),
		entryBytes:    histogram("chronik_controller_entry_bytes", "Size of metadata log entries.", prometheus.ExponentialBuckets(64, 4, 8)),
		applySeconds:  histogram("chronik_controller_apply_seconds", "Time from proposing a metadata log entry to applying it.", seconds),
		mismatches: counter("chronik_controller_image_digest_mismatch_total", "Brokers whose metadata image differed from the "+
			"controller's at the same index."),
		fenced: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_session_ended_total", Help: "Brokers fenced by this controller, by cause: expired, gone, storage, goodbye or other.",
		}, []string{"cause"}),
		lateness: histogram("chronik_session_lateness_seconds", "Duration of process pauses that extended broker sessions.", prometheus.ExponentialBuckets(0.1, 2, 10)),
		unclean: counter("chronik_controller_unclean_elections_total", "Unclean leader elections by this controller. "+
			"The new leader may lack acknowledged records."),
	}
	r.MustRegister(m.active, m.queueDepth, m.entryCommands, m.entryBytes, m.applySeconds, m.mismatches, m.fenced, m.lateness, m.unclean)
	return m
}
