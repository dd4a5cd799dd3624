package validation

import "github.com/prometheus/client_golang/prometheus"

type metrics struct {
	accepted, rejected, unavailable prometheus.Counter // batches
	found, notFound, failed         prometheus.Counter // lookups
}

func newMetrics(reg prometheus.Registerer, v *Validator) *metrics {
	batches := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_schema_validation_batches_total",
		Help: "Produced batches for topics with schema validation, by result: accepted, rejected, or unavailable if the producer must retry.",
	}, []string{"result"})
	lookups := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_schema_validation_lookups_total",
		Help: "Requests of schema validation to the registry, by result: found, not_found or failed.",
	}, []string{"result"})
	cached := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chronik_schema_validation_cached_schemas",
		Help: "Schema IDs and GUIDs in the cache of schema validation.",
	}, func() float64 { return float64(v.cache.len()) })
	reg.MustRegister(batches, lookups, cached)
	return &metrics{
		accepted: batches.WithLabelValues("accepted"), rejected: batches.WithLabelValues("rejected"), unavailable: batches.WithLabelValues("unavailable"),
		found: lookups.WithLabelValues("found"), notFound: lookups.WithLabelValues("not_found"), failed: lookups.WithLabelValues("failed"),
	}
}
