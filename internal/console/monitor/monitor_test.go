package monitor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

func TestReadersWaitOnlyAfterAnInvalidation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var state atomic.Int64
		p := newPoller(func(ctx context.Context, _ *int64) (*int64, error) {
			return new(state.Load()), clock.Sleep(ctx, time.Second)
		}, time.Minute)
		go p.run(t.Context())
		expect := func(want int64) {
			t.Helper()
			if got, err := p.Get(t.Context()); err != nil || *got != want {
				t.Fatalf("got %d, %v, want %d", *got, err, want)
			}
		}
		synctest.Wait() // a sample of the old state is in progress
		state.Store(1)
		p.invalidate()
		time.Sleep(1500 * time.Millisecond)
		expect(1)
		state.Store(2)
		expect(1)
		time.Sleep(idlePause / 2)
		expect(2)
	})
}

func TestThroughputSurvivesOutagesAndRecreation(t *testing.T) {
	details, sample := kadm.TopicDetails{"orders": {Topic: "orders", Partitions: kadm.PartitionDetails{0: {}}}}, &Topics{}
	for i, step := range []struct{ end, written int64 }{{1000, 0}, {1010, 10}, {-1, 10}, {1030, 30}, {0, 30}, {5, 35}} {
		o := client.Offsets{Topic: "orders"}
		if step.end >= 0 {
			o.End, o.Records = &step.end, &step.end
		}
		sample = summarize(details, []client.Offsets{o}, sample, time.Unix(int64(i), 0))
		if got := sample.Total.Written.Last(); got != float64(step.written) {
			t.Errorf("at end offset %d: %v records written, want %d", step.end, got, step.written)
		}
	}
}

func TestASizeWithoutAnOfflinePartitionIsALowerBound(t *testing.T) {
	topic := &Topic{Size: -1}
	topic.add(client.Offsets{})
	if topic.PartialSize() {
		t.Error("an unknown size is a lower bound")
	}
	topic.add(client.Offsets{Size: new(int64(5))})
	if topic.Size != 5 || !topic.PartialSize() {
		t.Errorf("the size is %d; partial: %t", topic.Size, topic.PartialSize())
	}
}
