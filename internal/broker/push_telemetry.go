package broker

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/record"
)

// PushTelemetry (key 72), version 0, at any broker: a client's metrics (KIP-714). The handler waits for its turn to
// decompress, but never for the collector.
func (b *Broker) pushTelemetry(c *call, req *kmsg.PushTelemetryRequest) kmsg.Response {
	resp := kmsg.NewPtrPushTelemetryResponse()
	if b.opts.Telemetry == nil {
		resp.ErrorCode = codeUnsupportedVersion
		return resp
	}
	if err := b.openBatches.Take(c.ctx, 1, 0, memory.Small); err != nil {
		resp.ErrorCode = codeThrottlingQuotaExceeded // most other codes make clients stop pushing permanently
		return resp
	}
	defer b.openBatches.Give(1)
	err := c.session.openTelemetry().Push(c.telemetryClient(), telemetry.Push{
		Instance: req.ClientInstanceID, Subscription: req.SubscriptionID, Terminating: req.Terminating,
		Codec: record.Codec(req.CompressionType), Metrics: req.Metrics,
	}, c.start)
	// Log the cause, because the response has no message field.
	if errors.Is(err, telemetry.ErrTooLarge) || errors.Is(err, telemetry.ErrInvalidMetrics) {
		b.warnLimited("rejected client metrics", "client", c.host(), "client_id", c.clientID, "error", err)
	}
	resp.ErrorCode = code(err)
	return resp
}
