package binding

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

func TestAShareStateMayExceedALoweredSegmentSize(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		s := NewShareState(Options{
			NodeID: 1, Replicas: b.replicas, Clock: clock.NewManual(batchTime), Logger: slog.New(slog.DiscardHandler),
			Registerer: prometheus.NewRegistry(), Topic: TopicSettings{SegmentBytes: 1 << 20},
		}, 0, new(memory.Budget), nil, sharerpc.NewStateClient(nil))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })

		id := metadata.ID{2}
		img, delta := b.img.Apply(b.index+1, []*metadata.Record{metadata.TopicRecord(id, sharestate.Topic), b.leadership(id, 1)})
		b.replicas.OnImage(img, delta)
		s.Coordinator.OnImage(img, delta)
		time.Sleep(time.Second)

		r := shareRequest{key: sharestate.Key{Group: "workers", Topic: id}}
		for offset := int64(0); offset < 120_000; offset += 2 {
			r.snapshot.Batches = append(r.snapshot.Batches, delivery.Batch{First: offset, Last: offset, Deliveries: 1})
		}
		for _, r.op = range []sharev1.Operation{sharev1.Operation_OPERATION_INITIALIZE, sharev1.Operation_OPERATION_READ} {
			if err := shareError(s.serve(ctx, &r)); err != nil {
				t.Errorf("%v: %v", r.op, err)
			}
		}
	})
}
