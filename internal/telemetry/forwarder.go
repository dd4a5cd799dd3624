package telemetry

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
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
	maxResponseBytes = 64 << 10
)

// Forwarder posts export requests to an OTLP/HTTP collector. Each push is a separate request, so a push that the
// collector rejects affects no other client. Nothing is retried: a repeated delta would be counted twice.
type Forwarder struct {
	url, authorization string
	transport          *http.Transport // used directly, so that a redirect cannot send the metrics elsewhere

	queue chan []byte
	room  *semaphore.Weighted // in bytes

	log                   *slog.Logger
	warnings              logging.Limiter
	sent, failed, dropped prometheus.Counter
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
		Help: "Exports of client metrics to the collector, by result: sent, failed, or dropped because the queue was full.",
	}, []string{"result"})
	return &Forwarder{
		url: u.String(), authorization: strings.TrimSpace(authorization), log: log,
		transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxConnsPerHost: senders, MaxIdleConnsPerHost: senders, IdleConnTimeout: 30 * time.Second,
			TLSHandshakeTimeout: sendTimeout, MaxResponseHeaderBytes: maxResponseBytes,
		},
		queue: make(chan []byte, queueLength), room: semaphore.NewWeighted(queueBytes),
		sent: exports.WithLabelValues("sent"), failed: exports.WithLabelValues("failed"), dropped: exports.WithLabelValues("dropped"),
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
			err := f.post(ctx, request)
			f.room.Release(int64(cap(request)))
			switch {
			case err == nil:
				f.sent.Inc()
			case ctx.Err() == nil:
				f.failed.Inc()
				f.warnings.Warn(f.log, "failed", "cannot export client metrics", "collector", f.url, "error", err)
			}
		}
	}
}

func (f *Forwarder) post(ctx context.Context, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	if f.authorization != "" {
		req.Header.Set("Authorization", f.authorization)
	}
	resp, err := f.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, maxResponseBytes) // only so that the connection can be reused
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the collector returned HTTP status %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	return nil
}
