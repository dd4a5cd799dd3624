package broker

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/record"
)

// emptyMetrics is OTLP MetricsData with one empty resource. Repeating it yields valid data of any size.
var emptyMetrics = []byte{0x0a, 0}

// pusher is a client instance that pushes metrics.
type pusher struct {
	conn *rawConn
	req  kmsg.PushTelemetryRequest
}

func (p *pusher) subscribe() *kmsg.GetTelemetrySubscriptionsResponse {
	resp := do[*kmsg.GetTelemetrySubscriptionsResponse](p.conn, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: p.req.ClientInstanceID}, 0)
	if resp.ErrorCode == codeNone {
		p.req.ClientInstanceID, p.req.SubscriptionID = resp.ClientInstanceID, resp.SubscriptionID
	}
	return resp
}

func (p *pusher) push(codec record.Codec, metrics []byte) int16 {
	p.req.CompressionType, p.req.Metrics = int8(codec), metrics
	return do[*kmsg.PushTelemetryResponse](p.conn, &p.req, 0).ErrorCode
}

func TestTelemetryLifecycle(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		p := pusher{conn: b.dial()}
		push := func() int16 { return p.push(record.None, emptyMetrics) }
		askVersions(p.conn, 3)
		alterIn(p.conn, 1, ops(metricsResource, "s", "interval.ms=1000", "metrics=a.", "match=client_software_name=test-client"))
		wantEqual(t, "push without an instance id", push(), codeInvalidRequest)
		s := p.subscribe()
		wantEqual(t, "subscription", []any{s.RequestedMetrics, s.PushIntervalMillis, s.AcceptedCompressionTypes, s.TelemetryMaxBytes, s.DeltaTemporality},
			"[[a.] 1000 [4 3 1 2] 1048576 true]")
		wantEqual(t, "within the interval", []int16{p.subscribe().ErrorCode, push(), push(), p.subscribe().ErrorCode},
			[]int16{codeThrottlingQuotaExceeded, 0, codeThrottlingQuotaExceeded, codeThrottlingQuotaExceeded})
		time.Sleep(time.Second)
		wantEqual(t, "after the interval", push(), codeNone)

		alterIn(p.conn, 1, ops(metricsResource, "s", "metrics=b."))
		wantEqual(t, "changed subscription", []any{push(), p.subscribe().RequestedMetrics, push()}, []any{codeUnknownSubscriptionID, "[b.]", 0})
		p.req.Terminating = true
		wantEqual(t, "termination", []int16{push(), push()}, []int16{0, codeInvalidRequest})
		wantEqual(t, "exported pushes", len(b.exported), 4)

		alterIn(p.conn, 1, ops(metricsResource, "s", "metrics", "match", "interval.ms"))
		s = p.subscribe()
		wantEqual(t, "deleted subscription", []any{s.RequestedMetrics, s.PushIntervalMillis}, "[[] 300000]")
	})
}

func TestBadTelemetryIsRejected(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		p := pusher{conn: b.dial()}
		alterIn(p.conn, 1, ops(metricsResource, "s", "interval.ms=1000", "metrics=*"))
		oversized := bytes.Repeat(emptyMetrics, int(p.subscribe().TelemetryMaxBytes)/2+1)
		push := func(codec record.Codec, metrics []byte) int16 {
			time.Sleep(time.Second)
			return p.push(codec, metrics)
		}
		wantEqual(t, "unknown codecs", []int16{push(5, emptyMetrics), push(-1, nil), p.subscribe().ErrorCode},
			[]int16{codeUnsupportedCompressionType, codeUnsupportedCompressionType, 0})
		wantEqual(t, "oversized", push(record.None, oversized), codeTelemetryTooLarge)
		wantEqual(t, "not OTLP", push(record.None, []byte{0xff}), codeInvalidRecord)
		for codec := record.Gzip; codec <= record.Zstd; codec++ {
			bomb, err := record.AppendCompressed(nil, codec, oversized)
			b.must(err)
			valid, err := record.AppendCompressed(nil, codec, emptyMetrics)
			b.must(err)
			wantEqual(t, codec.String()+": bomb, truncated, valid", []int16{push(codec, bomb), push(codec, valid[:len(valid)-1]), push(codec, valid)},
				[]int16{codeInvalidRecord, codeInvalidRecord, 0})
		}
		wantEqual(t, "exported pushes", len(b.exported), 4)
	})
}

func TestTelemetryNeedsNoPermission(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		p := pusher{conn: b.dialOutside()}
		wantEqual(t, "creating a subscription", alterIn(p.conn, 1, ops(metricsResource, "s", "metrics=*")), []int16{codeClusterAuthorizationFailed})
		wantEqual(t, "pushing", []int16{p.subscribe().ErrorCode, p.push(record.None, emptyMetrics)}, "[0 0]")
	}, withRights, func(b *box) { b.ctl.outside = []int32{1} })
}

func TestTelemetryIsNotAdvertisedWithoutCollector(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.broker.opts.Telemetry = nil
		p := pusher{conn: b.dial()}
		wantEqual(t, "advertised APIs", len(askVersions(p.conn, 3).ApiKeys), b.listedAPIs()-2)
		wantEqual(t, "codes", []int16{p.subscribe().ErrorCode, p.push(record.None, nil)}, []int16{codeUnsupportedVersion, codeUnsupportedVersion})
	})
}
