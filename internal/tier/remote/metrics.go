package remote

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	requests, errors, bytes, throttled prometheus.Counter
}

func newMetrics(r *Reader) *metrics {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
		r.o.Registerer.MustRegister(c)
		return c
	}
	gauge := func(name, help string, value func() int64) {
		r.o.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
	}
	gauge("chronik_tier_cache_bytes", "Disk space of the cache for remote records.", r.files.Size)
	gauge("chronik_tier_index_cache_bytes", "Memory of the cache for manifests and object indexes.", r.values.Size)
	return &metrics{
		requests:  counter("chronik_tier_read_requests_total", "Requests to the object store for fetches and offset lookups."),
		errors:    counter("chronik_tier_read_errors_total", "Read requests that failed or returned corrupt data."),
		bytes:     counter("chronik_tier_read_bytes_total", "Bytes of records downloaded into the cache, including read-ahead."),
		throttled: counter("chronik_tier_read_throttled_seconds_total", "Time during which the remote fetch quota delayed downloads."),
	}
}
