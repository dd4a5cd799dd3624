// Package telemetry collects the metrics that Kafka clients push (KIP-714), and forwards them to an OTLP/HTTP
// collector.
//
// A Receiver matches clients against the subscriptions in the cluster metadata, and validates and labels their
// pushes. A Forwarder sends the result from a bounded queue, so no client waits for the collector.
//
// # State and ownership
//
// The state of a client instance is part of its connection's Session, and belongs to the connection's reader. The
// connection limits therefore bound the instances, and no client can change the state of another. A subscription id
// depends only on the matching subscriptions, so a client can continue on any connection to any broker.
package telemetry

import (
	"fmt"
	"hash/crc32"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const (
	// maxInterval caps the push interval, as in Kafka. A client without metrics to push requests its subscription
	// again after this interval.
	maxInterval = 5 * time.Minute
	// maxPushBytes keeps a push and its labels small enough for the queue.
	maxPushBytes = queueBytes / 2

	allMetrics = "*"
)

// Options configure a Receiver. All fields are required.
type Options struct {
	NodeID   int32
	MaxBytes int  // telemetry.max.bytes
	Delta    bool // telemetry.delta.temporality

	// Export takes ownership of an encoded OTLP export request. It must not block.
	Export func([]byte)

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Receiver holds what all sessions share. It is safe for concurrent use.
type Receiver struct {
	o             Options
	subscriptions atomic.Pointer[[]config.Subscription]

	instances          prometheus.Gauge
	accepted, rejected prometheus.Counter
}

// NewReceiver returns a Receiver without subscriptions. They arrive through OnImage.
func NewReceiver(o Options) *Receiver {
	o.MaxBytes = min(o.MaxBytes, maxPushBytes)
	metrics := promauto.With(o.Registerer)
	pushes := metrics.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_telemetry_pushes_total", Help: "Pushes of client metrics, by result: accepted or rejected.",
	}, []string{"result"})
	r := &Receiver{
		o: o, accepted: pushes.WithLabelValues("accepted"), rejected: pushes.WithLabelValues("rejected"),
		instances: metrics.NewGauge(prometheus.GaugeOpts{
			Name: "chronik_telemetry_instances", Help: "Connected client instances that have sent a telemetry request.",
		}),
	}
	r.subscriptions.Store(new([]config.Subscription))
	return r
}

// OnImage implements metadata.Subscriber.
func (r *Receiver) OnImage(img *metadata.Image, d *metadata.Delta) {
	if slices.ContainsFunc(d.Resources(), func(k metadata.ResourceKey) bool { return k.Type == metadata.ResourceClientMetrics }) {
		r.load(img.Resources())
	}
}

func (r *Receiver) load(resources []*metadata.Resource) {
	var all []config.Subscription
	for _, resource := range resources {
		if resource.Type != metadata.ResourceClientMetrics {
			continue
		}
		s, err := config.ParseSubscription(resource.Configs)
		if err != nil {
			r.o.Logger.Warn("ignoring invalid client metrics subscription", "subscription", resource.Name, "error", err)
			continue
		}
		all = append(all, s)
	}
	r.subscriptions.Store(&all)
}

// Subscription tells a client instance what to push, and how.
type Subscription struct {
	Instance metadata.ID
	ID       int32    // changes whenever the other fields do
	Metrics  []string // name prefixes; empty: none
	Interval time.Duration
	MaxBytes int
	Delta    bool
}

// merge combines the subscriptions that match an instance: all their metrics, at the shortest interval.
func (r *Receiver) merge(all []config.Subscription, instance metadata.ID, labels map[string]string) Subscription {
	merged := Subscription{Instance: instance, Interval: maxInterval, MaxBytes: r.o.MaxBytes, Delta: r.o.Delta}
	for _, s := range all {
		if s.Matches(labels) {
			merged.Metrics = append(merged.Metrics, s.Metrics...)
			merged.Interval = min(merged.Interval, s.Interval)
		}
	}
	if slices.Contains(merged.Metrics, allMetrics) {
		merged.Metrics = []string{allMetrics} // clients recognize the wildcard only if it is alone
	}
	slices.Sort(merged.Metrics)
	merged.Metrics = slices.Compact(merged.Metrics)
	merged.ID = int32(crc32.ChecksumIEEE(fmt.Append(nil, merged)))
	return merged
}
