package clients

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// pace is how quick a stream is.
type pace struct {
	ahead int           // records that are sent before the first of them is acknowledged
	pause time.Duration // after each
}

var (
	quick  = pace{ahead: 500}
	steady = pace{ahead: 10, pause: 10 * time.Millisecond} // a member that commits each record can follow
)

// streamer is a client with an idempotent producer that goes on and on.
type streamer interface {
	// stream produces streamed(0), streamed(1) and so on, and counts in acked those that are acknowledged. stop
	// ends it, and tells of a record that was not.
	stream(ctx context.Context, topic string, p pace, acked *atomic.Int64) (stop func() error, err error)
}

// streamed is the n-th record of a stream.
func streamed(n int64) record {
	return record{fmt.Sprintf("key-%d", n%7), strconv.FormatInt(n, 10)}
}

// orderly checks that the records of a stream are there once, and those of a key in the order in which they were sent.
type orderly struct {
	last  map[string]int64 // by key
	total int64
}

func (o *orderly) add(t *testing.T, key, value string) {
	n, err := strconv.ParseInt(value, 10, 64)
	if before, ok := o.last[key]; err != nil || ok && n != before+7 || !ok && n >= 7 {
		t.Errorf("%s: %q after %d", key, value, before)
	}
	o.last[key] = n
	o.total++
}

// TestIdempotentProducersOutliveNodes kills every node in turn under an idempotent producer: each of its
// records is there once, and those of a key in the order in which they were sent.
func TestIdempotentProducersOutliveNodes(t *testing.T) {
	t.Parallel()
	cl := proctest.Run(t, proctest.Config{Nodes: 3})
	for _, f := range families() {
		if f.name != "librdkafka" && !strings.HasPrefix(f.name, "java-") {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			ctx, topic := patient(t), "stream-"+f.name
			createTopic(ctx, t, cl.Bootstrap(), topic, nil)
			c := f.new(t, cl.Bootstrap())
			var acked atomic.Int64
			stop, err := c.(streamer).stream(ctx, topic, quick, &acked)
			if err != nil {
				t.Fatal(err)
			}
			more := func() {
				t.Helper()
				for want := acked.Load() + 4*int64(quick.ahead); acked.Load() < want; time.Sleep(5 * time.Millisecond) {
					if ctx.Err() != nil {
						t.Fatalf("%d records are acknowledged and no more", acked.Load())
					}
				}
			}
			for _, n := range cl.Nodes {
				more()
				n.Kill9()
				if err := n.Start(); err != nil {
					t.Fatal(err)
				}
				if err := n.WaitReady(ctx); err != nil {
					t.Fatal(err)
				}
			}
			more()
			if err := stop(); err != nil {
				t.Fatal(err)
			}
			whole := orderly{last: map[string]int64{}}
			if err := c.(positionReader).readKept(ctx, topic, func(r kept) { whole.add(t, r.key, r.value) }); err != nil {
				t.Fatal(err)
			}
			if whole.total != acked.Load() {
				t.Errorf("%d records are there and %d were acknowledged", whole.total, acked.Load())
			}
		})
	}
}
