package telemetry

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// The reasons for rejecting a request.
var (
	ErrInvalidInstance     = errors.New("the client instance id is reserved, or the instance has terminated")
	ErrThrottled           = errors.New("the push interval has not elapsed")
	ErrUnknownSubscription = errors.New("the subscription has changed")
	ErrUnsupportedCodec    = errors.New("unknown compression type")
	ErrTooLarge            = errors.New("the metrics exceed telemetry.max.bytes")
	ErrInvalidMetrics      = errors.New("cannot decode the metrics")
)

// Client identifies the sender of a request.
type Client struct {
	ID, Principal                 string
	SoftwareName, SoftwareVersion string
	Addr                          string // host:port
}

// Push is a PushTelemetry request.
type Push struct {
	Instance     metadata.ID
	Subscription int32
	Terminating  bool
	Codec        record.Codec
	Metrics      []byte // OTLP MetricsData
}

// Session tracks the client instance that last used a connection. It is not safe for concurrent use.
type Session struct {
	r *Receiver

	source       *[]config.Subscription // from which subscription was merged
	subscription Subscription
	labels       map[string]string

	nextSubscribe, nextPush time.Time // earlier requests are throttled
	terminated              bool
}

// Open returns the session of a connection. The caller closes it with the connection.
func (r *Receiver) Open() *Session {
	r.instances.Inc()
	return &Session{r: r}
}

// Close ends the session.
func (s *Session) Close() { s.r.instances.Dec() }

// Subscribe returns the subscription of an instance. It assigns an id if instance is zero.
func (s *Session) Subscribe(c Client, instance metadata.ID, now time.Time) (Subscription, error) {
	if instance == (metadata.ID{}) {
		rand.Read(instance[:])
	}
	s.refresh(c, instance)
	if now.Before(s.nextSubscribe) {
		return Subscription{}, ErrThrottled
	}
	// Clients add jitter to their first push, so it may arrive early.
	s.nextSubscribe, s.nextPush = now.Add(s.subscription.Interval), now
	return s.subscription, nil
}

// Push validates, labels and exports a client's metrics. It does not retain p.Metrics.
func (s *Session) Push(c Client, p Push, now time.Time) error {
	err := s.admit(c, p, now)
	if err == nil && len(p.Metrics) > 0 {
		err = s.export(p)
	}
	if err != nil {
		s.r.rejected.Inc()
		return err
	}
	s.r.accepted.Inc()
	return nil
}

// admit applies Kafka's checks, in Kafka's order.
func (s *Session) admit(c Client, p Push, now time.Time) error {
	if p.Instance == (metadata.ID{}) || p.Instance == (metadata.ID{15: 1}) {
		return ErrInvalidInstance
	}
	s.refresh(c, p.Instance)
	switch {
	case s.terminated:
		return ErrInvalidInstance
	case now.Before(s.nextPush) && !p.Terminating:
		return ErrThrottled
	}
	s.terminated = p.Terminating
	s.nextPush = now.Add(s.subscription.Interval)
	s.nextSubscribe = now // after the next two errors, clients subscribe again immediately
	switch {
	case p.Subscription != s.subscription.ID:
		return ErrUnknownSubscription
	case uint8(p.Codec) > uint8(record.Zstd):
		return ErrUnsupportedCodec
	}
	s.nextSubscribe = s.nextPush
	if len(p.Metrics) > s.subscription.MaxBytes {
		return ErrTooLarge
	}
	return nil
}

func (s *Session) export(p Push) error {
	data, err := record.Decompress(p.Codec, p.Metrics, s.subscription.MaxBytes)
	if err == nil {
		data, err = addLabels(data, s.labels)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidMetrics, err)
	}
	if len(data) > 0 && len(s.subscription.Metrics) > 0 { // only clients that the operator selected reach the collector
		s.r.o.Export(data)
	}
	return nil
}

// refresh resets the session if the instance or the cluster's subscriptions have changed.
func (s *Session) refresh(c Client, instance metadata.ID) {
	all := s.r.subscriptions.Load()
	if all == s.source && instance == s.subscription.Instance {
		return
	}
	host, port, _ := net.SplitHostPort(c.Addr)
	labels := map[string]string{
		"client_id":               c.ID,
		"client_instance_id":      metadata.FormatID(instance),
		"client_software_name":    c.SoftwareName,
		"client_software_version": c.SoftwareVersion,
		"client_source_address":   host,
		"client_source_port":      port,
		"principal":               c.Principal,
		"node_id":                 strconv.Itoa(int(s.r.o.NodeID)),

		// Prometheus turns these two into job and instance. Without them, the series of all clients collide.
		"service.name":        c.ID,
		"service.instance.id": metadata.FormatID(instance),
	}
	*s = Session{r: s.r, source: all, subscription: s.r.merge(*all, instance, labels), labels: labels}
}
