package coordinator

import "github.com/prometheus/client_golang/prometheus"

// metrics of one runtime; the label topic tells runtimes apart.
type metrics struct {
	active, loading, failed    prometheus.Gauge
	events, appends, records   prometheus.Counter
	timeouts, overloaded       prometheus.Counter
	commitSeconds, loadSeconds prometheus.Histogram
}

func newMetrics(topic string, reg prometheus.Registerer) *metrics {
	labels := prometheus.Labels{"topic": topic}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: "chronik_coordinator_" + name, Help: help, ConstLabels: labels})
	}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: "chronik_coordinator_" + name, Help: help, ConstLabels: labels})
	}
	histogram := func(name, help string) prometheus.Histogram {
		return prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "chronik_coordinator_" + name, Help: help, ConstLabels: labels,
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 15),
		})
	}
	m := &metrics{
		active:        gauge("active_shards", "Coordinator partitions that are loaded and serving requests."),
		loading:       gauge("loading_shards", "Coordinator partitions that are loading their state."),
		failed:        gauge("failed_shards", "Coordinator partitions whose last attempt to load their state failed."),
		events:        counter("events_total", "Events processed by the coordinator, such as requests."),
		appends:       counter("appends_total", "Record batches committed by the coordinator."),
		records:       counter("records_total", "Records committed by the coordinator."),
		timeouts:      counter("write_timeouts_total", "Requests that timed out waiting for their records to commit."),
		overloaded:    counter("overloaded_total", "Events rejected because a coordinator partition's queue was full."),
		commitSeconds: histogram("commit_seconds", "Time from the append of a batch until the high watermark passed it."),
		loadSeconds:   histogram("load_seconds", "Time to load the state of a coordinator partition from its log."),
	}
	if reg != nil {
		reg.MustRegister(m.active, m.loading, m.failed, m.events, m.appends, m.records, m.timeouts, m.overloaded, m.commitSeconds, m.loadSeconds)
	}
	return m
}
