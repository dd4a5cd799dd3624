package broker

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/record"
)

// telemetryCodecs lists the compression types of a push, in order of preference.
var telemetryCodecs = []int8{int8(record.Zstd), int8(record.Lz4), int8(record.Gzip), int8(record.Snappy)}

// GetTelemetrySubscriptions (key 71), version 0, at any broker: the metrics that a client should push (KIP-714).
func (b *Broker) getTelemetrySubscriptions(c *call, req *kmsg.GetTelemetrySubscriptionsRequest) kmsg.Response {
	resp := kmsg.NewPtrGetTelemetrySubscriptionsResponse()
	if b.opts.Telemetry == nil {
		resp.ErrorCode = codeUnsupportedVersion
		return resp
	}
	s, err := c.session.openTelemetry().Subscribe(c.telemetryClient(), req.ClientInstanceID, c.start)
	if err != nil {
		resp.ErrorCode = code(err)
		return resp
	}
	resp.ClientInstanceID, resp.SubscriptionID, resp.RequestedMetrics = s.Instance, s.ID, s.Metrics
	resp.PushIntervalMillis, resp.TelemetryMaxBytes = int32(s.Interval.Milliseconds()), int32(s.MaxBytes)
	resp.AcceptedCompressionTypes, resp.DeltaTemporality = telemetryCodecs, s.Delta
	return resp
}

// openTelemetry returns the connection's telemetry session, which it opens on first use.
func (s *session) openTelemetry() *telemetry.Session {
	if s.telemetry == nil {
		s.telemetry = s.broker.opts.Telemetry.Open()
	}
	return s.telemetry
}

func (c *call) telemetryClient() telemetry.Client {
	s := c.session
	return telemetry.Client{
		ID: c.clientID, Principal: s.subject.Principal, Addr: s.client.RemoteAddr(),
		SoftwareName: cmp.Or(s.softwareName, "unknown"), SoftwareVersion: cmp.Or(s.softwareVersion, "unknown"),
	}
}
