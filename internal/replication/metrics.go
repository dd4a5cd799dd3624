package replication

import "github.com/prometheus/client_golang/prometheus"

// newMetrics registers the metrics of the fetchers, and returns the counter of the bytes that they receive.
func newMetrics(r prometheus.Registerer, f *Fetchers) (received prometheus.Counter) {
	received = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chronik_replication_received_bytes_total", Help: "Bytes of batches received from the leaders of partitions that this broker follows.",
	})
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	r.MustRegister(received,
		gauge("chronik_replication_memory_bytes", "Memory held by records that were received from leaders but not appended yet.",
			func() float64 { return float64(f.buffers.account.Used()) }),
		gauge("chronik_replication_failing_partitions", "Partitions whose last attempt to replicate from the leader failed. "+
			"They are retried indefinitely.",
			func() float64 { return float64(f.failing()) }),
	)
	return received
}
