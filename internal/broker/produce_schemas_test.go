package broker

import (
	"context"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/schema"
)

// gatedRegistry holds each lookup until the test sends or closes. Only ID 1 exists, in the subject orders-value.
type gatedRegistry chan struct{}

func (g gatedRegistry) Resolve(ctx context.Context, key schema.Key) (*state.Resolved, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-g:
	}
	if key.ID != 1 {
		return nil, state.ErrNotFound
	}
	return &state.Resolved{ID: 1, Type: schema.Avro, Text: `"bytes"`, Subjects: []state.Membership{{Subject: "orders-value"}}}, nil
}

const withSchema1, withSchema2 = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x02"

// validatedTopic creates the topic "orders", which validates its values.
func (b *box) validatedTopic(configs ...string) (topicRef, gatedRegistry) {
	registry, self := make(gatedRegistry), *b.ctl.Image().Broker(1)
	b.broker.opts.Validator = validation.New(registry, 0, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	self.Registry = true
	b.ctl.apply(metadata.BrokerRecord(&self))
	return b.topicOf("orders", 1, append(configs, "confluent.value.schema.validation=true")...), registry
}

func TestSchemaValidationNamesTheRecord(t *testing.T) {
	for _, compression := range []string{"producer", "lz4"} {
		inBox(t, func(t *testing.T, b *box) {
			topic, registry := b.validatedTopic("compression.type=" + compression)
			close(registry)
			c := b.dial()
			for i, codec := range allCodecs {
				r := one(t, produceTo(c, 9, produceOf(topic, acksAll, batchOf(t, in(codec), withSchema1, withSchema2, withSchema1))))
				wantEqual(t, codec.String(), []any{r.ErrorCode, one(t, r.ErrorRecords).RelativeOffset}, []any{codeInvalidRecord, 1})
				r = one(t, produceTo(c, 9, produceOf(topic, acksAll, batchOf(t, in(codec), withSchema1))))
				wantEqual(t, codec.String(), []any{r.ErrorCode, r.BaseOffset}, []any{0, i})
			}
		})
	}
}

func TestEachRequestRepeatsAFailedLookup(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, registry := b.validatedTopic()
		request := produceOf(topic, acksAll, batchOf(t, nil, withSchema2))
		b.dial().writeFrames(9, request, request)
		c := b.dial()
		for range 2 { // the third request reuses the memory of the first
			for range 2 {
				b.settle()
				select {
				case registry <- struct{}{}:
				default:
					t.Fatal("a request was decided without a lookup")
				}
			}
			b.settle()
			c.writeFrames(9, request, request)
		}
	})
}

func TestASchemaLookupHoldsNoSlot(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.broker.openBatches = memory.New(1)
		topic, registry := b.validatedTopic()
		other := b.topicOf("other", 1, "produce.validation=records")
		plain := produceOf(other, acksAll, batchOf(t, in(record.Zstd), "a"))
		c := b.dial()
		reads := c.writeFrames(9, plain, produceOf(topic, acksAll, batchOf(t, in(record.Zstd), withSchema1)))
		b.settle()
		// Offset 0 is the batch that preceded the lookup on its connection.
		wantEqual(t, "beside the lookup", one(t, produceTo(b.dial(), 9, plain)).BaseOffset, 1)
		close(registry)
		reads[0]()
		reads[1]()
		wantEqual(t, "stored", len(storedIn(c, topic, 0)), 1)
	})
}

func TestARegistryOutageIsRetriable(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, _ := b.validatedTopic()
		r := one(t, produceTo(b.dial(), 9, produceOf(topic, acksAll, batchOf(t, nil, withSchema1))))
		if err := kerr.ErrorForCode(r.ErrorCode); !kerr.IsRetriable(err) || b.firstPartition(topic).End() != 0 {
			t.Errorf("got %v, and the log ends at %d", err, b.firstPartition(topic).End())
		}
	})
}

func TestACachedSchemaDoesNotOvertakeAnUndecidedBatch(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, registry := b.validatedTopic()
		c := b.dial()
		send := func(change func(*record.Builder), value string) int16 {
			return one(t, produceTo(c, 9, produceOf(topic, acksAll, batchOf(t, change, value)))).ErrorCode
		}
		go func() { registry <- struct{}{} }() // the only lookup before the outage
		wantEqual(t, "before the outage", send(nil, withSchema1), 0)
		for range 3 {
			wantEqual(t, "the first batch", send(producer(7, 0, 0), withSchema2), codeNotEnoughReplicas)
			wantEqual(t, "its successor", send(producer(7, 0, 1), withSchema1), codeNotLeaderOrFollower)
		}
		wantEqual(t, "after the producer has given up", send(producer(7, 1, 0), withSchema1), 0)
	})
}

// BenchmarkValidatedProduce is a produce of 16 records of 1 KiB over a real port.
func BenchmarkValidatedProduce(b *testing.B) {
	values := make([]string, 16)
	for i := range values {
		values[i] = withSchema1 + string(make([]byte, 1019))
	}
	for _, name := range []string{"records", "schema"} {
		b.Run(name, func(b *testing.B) {
			box := overTCP(b)
			topic, registry := box.validatedTopic("write.caching=true")
			if close(registry); name == "records" {
				topic = box.topicOf("other", 1, "write.caching=true", "produce.validation=records")
			}
			p := newRawProducer(b, box, topic, 11, 5, batchOf(b, nil, values...))
			b.ReportAllocs()
			for b.Loop() {
				p.send(5)
			}
		})
	}
}
