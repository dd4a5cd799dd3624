package telemetry

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/platform/logging"
)

const (
	queueBytes       = 16 << 20 // includes the requests in flight
	queueLength      = 4096
	senders          = 8
	sendTimeout      = 10 * time.Second
	firstBackoff     = time.Second
	retryTimeout     = time.Minute
	maxResponseBytes = 64 << 10
)

// Forwarder posts export requests to an OTLP/HTTP collector. Each push is a separate request, so a push that the
// collector rejects affects no other client.
type Forwarder struct {
	url, authorization string
	transport          *http.Transport // used directly, so that a redirect cannot send the metrics elsewhere

	queue chan []byte
	room  *semaphore.Weighted // in bytes

	log                            *slog.Logger
	warnings                       logging.Limiter
	sent, partial, failed, dropped prometheus.Counter
}

// NewForwarder returns a Forwarder for the collector at endpoint. If authorization is not empty, it is sent as the
// Authorization header.
func NewForwarder(endpoint, authorization string, log *slog.Logger, reg prometheus.Registerer) (*Forwarder, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, fmt.Errorf("telemetry collector: %w", err)
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/metrics"
	}
	exports := promauto.With(reg).NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_telemetry_exports_total",
		Help: "Exports of client metrics to the collector, by result: sent, partial (some data points were rejected), failed, or dropped because the queue was full.",
	}, []string{"result"})
	return &Forwarder{
		url: u.String(), authorization: strings.TrimSpace(authorization), log: log,
		transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxConnsPerHost: senders, MaxIdleConnsPerHost: senders, IdleConnTimeout: 30 * time.Second,
			TLSHandshakeTimeout: sendTimeout, MaxResponseHeaderBytes: maxResponseBytes,
		},
		queue: make(chan []byte, queueLength), room: semaphore.NewWeighted(queueBytes),
		sent: exports.WithLabelValues("sent"), partial: exports.WithLabelValues("partial"),
		failed: exports.WithLabelValues("failed"), dropped: exports.WithLabelValues("dropped"),
	}, nil
}

// Export queues a request, or drops it if the queue is full. It never blocks.
func (f *Forwarder) Export(request []byte) {
	if size := int64(cap(request)); f.room.TryAcquire(size) {
		select {
		case f.queue <- request:
			return
		default:
			f.room.Release(size)
		}
	}
	f.dropped.Inc()
	f.warnings.Warn(f.log, "full", "dropping client metrics because the collector is too slow", "collector", f.url)
}

// Run sends queued requests until ctx ends. It abandons the rest, so the collector cannot delay a shutdown.
func (f *Forwarder) Run(ctx context.Context) error {
	defer f.transport.CloseIdleConnections()
	var running sync.WaitGroup
	for range senders {
		running.Go(func() { f.send(ctx) })
	}
	running.Wait()
	return nil
}

func (f *Forwarder) send(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case request := <-f.queue:
			r := f.deliver(ctx, request)
			f.room.Release(int64(cap(request)))
			if ctx.Err() == nil {
				f.report(r)
			}
		}
	}
}

func (f *Forwarder) report(r response) {
	switch {
	case r.err != nil:
		f.failed.Inc()
		f.warnings.Warn(f.log, "failed", "cannot export client metrics", "collector", f.url, "error", r.err)
	case r.rejectedPoints > 0:
		f.partial.Inc()
		f.warnings.Warn(f.log, "partial", "collector rejected some client metrics", "collector", f.url, "data_points", r.rejectedPoints, "reason", r.warning)
	case r.warning != "":
		f.sent.Inc()
		f.warnings.Warn(f.log, "warning", "collector accepted client metrics with a warning", "collector", f.url, "reason", r.warning)
	default:
		f.sent.Inc()
	}
}

// deliver retries a request with exponential backoff and jitter. It also pauses after the last attempt, so that the
// next request does not disregard Retry-After.
func (f *Forwarder) deliver(ctx context.Context, request []byte) response {
	start := time.Now()
	for backoff := firstBackoff; ; backoff *= 2 {
		r := f.post(ctx, request)
		if !r.retryable || ctx.Err() != nil {
			return r
		}
		f.warnings.Warn(f.log, "retry", "cannot export client metrics, retrying", "collector", f.url, "error", r.err)
		select {
		case <-time.After(min(max(r.retryAfter, backoff/2+rand.N(backoff/2)), retryTimeout)):
		case <-ctx.Done():
			return r
		}
		if time.Since(start) >= retryTimeout {
			return r
		}
	}
}

func (f *Forwarder) post(ctx context.Context, body []byte) response {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(body))
	if err != nil {
		return response{err: err}
	}
	req.Header.Set("Content-Type", protobufType)
	if f.authorization != "" {
		req.Header.Set("Authorization", f.authorization)
	}
	resp, err := f.transport.RoundTrip(req)
	if err != nil {
		// A slow collector is probably still processing the request, and would count a repeated delta twice.
		return response{err: err, retryable: ctx.Err() == nil}
	}
	defer resp.Body.Close()
	return readResponse(resp)
}
