package broker

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/listener"
)

// metrics holds the broker's metrics.
//
// Each API's counters are created with the broker, so a request needs no label lookup. They are plain atomics,
// because client_golang's histogram would cost more than decoding a small request. Requests that arrived
// together share one update. Label values come from the apis table, never from a client.
type metrics struct {
	apis   [wireKeys]apiMetrics
	served []int16 // the keys of the supported APIs
	errors *prometheus.CounterVec

	authentications *prometheus.CounterVec
	expired         prometheus.Counter
	rejected        *prometheus.CounterVec

	requests, seconds, phase, in, out *prometheus.Desc
}

// phases are the parts of a request's time, in their order.
var phases = [...]string{"queue", "local", "remote", "response"}

// histogram counts durations in the buckets that bounds defines.
type histogram struct {
	buckets [len(bounds) + 1]atomic.Uint64 // not cumulative; the last has no bound
	nanos   atomic.Int64                   // the sum of the observed durations, in nanoseconds
}

// observe records n observations of d.
func (h *histogram) observe(d time.Duration, n int) {
	h.buckets[bucketOf(d)].Add(uint64(n))
	h.nanos.Add(int64(d) * int64(n))
}

// observeMore is like observe, but does not count the first bucket. Collect derives that bucket from the total
// number of requests.
func (h *histogram) observeMore(d time.Duration, n int) {
	if d <= 0 {
		return
	}
	if i := bucketOf(d); i > 0 {
		h.buckets[i].Add(uint64(n))
	}
	h.nanos.Add(int64(d) * int64(n))
}

func bucketOf(d time.Duration) int {
	i := 0
	for i < len(bounds) && d > bounds[i] {
		i++
	}
	return i
}

// counts returns the counts of the buckets, and their sum.
func (h *histogram) counts() (n [len(bounds) + 1]uint64, all uint64) {
	for i := range h.buckets {
		n[i] = h.buckets[i].Load()
		all += n[i]
	}
	return n, all
}

// metric builds a Prometheus histogram from bucket counts.
func (h *histogram) metric(d *prometheus.Desc, counts [len(bounds) + 1]uint64, labels ...string) prometheus.Metric {
	all, buckets := uint64(0), make(map[float64]uint64, len(bounds))
	for i := range counts {
		all += counts[i]
		if i < len(bounds) {
			buckets[bounds[i].Seconds()] = all
		}
	}
	return prometheus.MustNewConstHistogram(d, all, time.Duration(h.nanos.Load()).Seconds(), buckets, labels...)
}

// bounds are the upper bounds of the buckets of request times.
var bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second,
}

// apiMetrics holds the metrics of one API.
type apiMetrics struct {
	name    string
	total   histogram
	phases  [len(phases)]histogram // updated after total, with observeMore
	in, out atomic.Uint64          // request and response bytes
}

func newMetrics(r prometheus.Registerer, rows []row) *metrics {
	label := []string{"api"}
	m := &metrics{
		requests: prometheus.NewDesc("chronik_kafka_requests_total", "Completed requests, by API.", label, nil),
		seconds: prometheus.NewDesc("chronik_kafka_request_seconds",
			"Time from reading a request to writing its response, by API. Includes waits that the client requested.", label, nil),
		phase: prometheus.NewDesc("chronik_kafka_request_phase_seconds", "Request time, by API and phase. queue: waiting for earlier "+
			"requests of the connection or for memory. local: processing on this broker. "+
			"remote: waiting for a flush, replication, records to fetch, other group members or the controller. "+
			"response: waiting for earlier responses of the connection and for the client to read.",
			[]string{"api", "phase"}, nil),
		in:  prometheus.NewDesc("chronik_kafka_request_bytes_total", "Request bytes received, by API.", label, nil),
		out: prometheus.NewDesc("chronik_kafka_response_bytes_total", "Response bytes sent, by API, including records sent from segment files.", label, nil),
		errors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_kafka_errors_total", Help: "Errors returned in Produce and Fetch responses, counted per partition, by API and error code.",
		}, []string{"api", "code"}),
		authentications: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_logins_total", Help: "Client authentication attempts, by listener, SASL mechanism and result (accepted or refused).",
		}, []string{"listener", "mechanism", "result"}),
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chronik_authorization_refused_total", Help: "Operations denied by the authorizer, by operation and resource type. " +
				"Each resource of a request counts separately.",
		}, []string{"operation", "resource"}),
		expired: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chronik_expired_logins_closed_total", Help: "Connections closed because a request arrived after the SASL session expired.",
		}),
	}
	for i := range rows {
		m.apis[rows[i].key].name = rows[i].name
		m.served = append(m.served, rows[i].key)
	}
	r.MustRegister(m, m.errors, m.authentications, m.expired, m.rejected)
	return m
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(c chan<- *prometheus.Desc) {
	c <- m.requests
	c <- m.seconds
	c <- m.phase
	c <- m.in
	c <- m.out
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(c chan<- prometheus.Metric) {
	for _, key := range m.served {
		a := &m.apis[key]
		var split [len(phases)][len(bounds) + 1]uint64
		var more [len(phases)]uint64
		for i := range a.phases {
			split[i], more[i] = a.phases[i].counts()
		}
		// Read the total after the phases, so that no phase has more requests than the total.
		total, count := a.total.counts()
		c <- prometheus.MustNewConstMetric(m.requests, prometheus.CounterValue, float64(count), a.name)
		c <- a.total.metric(m.seconds, total, a.name)
		for i := range a.phases {
			split[i][0] = count - more[i]
			c <- a.phases[i].metric(m.phase, split[i], a.name, phases[i])
		}
		c <- prometheus.MustNewConstMetric(m.in, prometheus.CounterValue, float64(a.in.Load()), a.name)
		c <- prometheus.MustNewConstMetric(m.out, prometheus.CounterValue, float64(a.out.Load()), a.name)
	}
}

// responded counts requests whose responses have been written.
func (m *metrics) responded(t *listener.Timing, took time.Duration) {
	a := &m.apis[t.Key]
	a.total.observe(took, t.Requests)
	a.phases[0].observeMore(t.Queue, t.Requests)
	a.phases[1].observeMore(t.Local, t.Requests)
	a.phases[2].observeMore(t.Remote, t.Requests)
	a.phases[3].observeMore(took-t.Queue-t.Local-t.Remote, t.Requests)
	a.out.Add(uint64(t.Bytes))
}

// Responded implements listener.Handler.
func (b *Broker) Responded(t *listener.Timing, took time.Duration) { b.metrics.responded(t, took) }

// arrived counts the bytes of requests.
func (m *metrics) arrived(key int16, bytes int) { m.apis[key].in.Add(uint64(bytes)) }

// error counts an error code in a response. Errors are rare enough to afford the label lookup.
func (m *metrics) error(key, code int16) {
	m.errors.WithLabelValues(m.apis[key].name, strconv.Itoa(int(code))).Inc()
}
