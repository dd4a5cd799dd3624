package attack

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The topics: the well-behaved client's, the one that bombs are produced to, and one whose records the broker compresses
// anew, for which it must look into the bombs.
const (
	goodTopic    = "good"
	bombTopic    = "bombs"
	recompressed = "recompressed"
	manyTopic    = "many" // of many partitions, for long answers
)

// good is the well-behaved client: a producer, a consumer of the same records, and somebody who connects anew.
type good struct {
	cl      *kgo.Client
	connect func(context.Context) error // has a request answered on a new connection
}

func newGood(ctx context.Context, connect func(context.Context) error, opts ...kgo.Opt) (*good, error) {
	cl, err := kgo.NewClient(append(opts, kgo.DefaultProduceTopic(goodTopic), kgo.ConsumeTopics(goodTopic),
		kgo.ProducerLinger(0), kgo.FetchMaxWait(500*time.Millisecond))...)
	if err != nil {
		return nil, err
	}
	adm := kadm.NewClient(cl)
	gzip := "gzip"
	for topic, configs := range map[string]map[string]*string{goodTopic: nil, bombTopic: nil, manyTopic: nil, recompressed: {"compression.type": &gzip}} {
		partitions := int32(1)
		if topic == manyTopic {
			partitions = 1000
		}
		if _, err := adm.CreateTopic(ctx, partitions, 1, configs, topic); err != nil {
			cl.Close()
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	return &good{cl, connect}, nil
}

// connectOpen connects to an open listener and has a request answered.
func connectOpen(ctx context.Context, addr string) error {
	c, err := dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.roundTrip(apiVersions())
}

func (g *good) close() { g.cl.Close() }

// pause is between two requests of each of the client's parts.
const pause = 20 * time.Millisecond

// run produces, consumes and connects until ctx ends, and notes how long each record took to be acknowledged, and each
// connection to have its first request answered.
func (g *good) run(ctx context.Context, u *usage) {
	var wg sync.WaitGroup
	timed := func(t *times, do func() error) {
		wg.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				err := do()
				if ctx.Err() == nil {
					t.note(time.Since(began), err)
				}
				time.Sleep(pause)
			}
		})
	}
	timed(&u.records, func() error {
		return g.cl.ProduceSync(ctx, &kgo.Record{Value: []byte("a record of the well-behaved client")}).FirstErr()
	})
	timed(&u.connects, func() error { return g.connect(ctx) })
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := g.cl.PollFetches(ctx).Err(); err != nil && ctx.Err() == nil {
				u.records.note(0, err)
			}
		}
	})
	wg.Wait()
}

// times are how long requests of one kind took.
type times struct {
	mu     sync.Mutex
	took   []time.Duration
	errors int
}

func (t *times) note(d time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.errors++
		fmt.Println("the well-behaved client:", err)
		return
	}
	t.took = append(t.took, d)
}

func (t *times) quantile(q float64) time.Duration {
	if len(t.took) == 0 {
		return time.Hour // it was never served
	}
	slices.Sort(t.took)
	return t.took[min(int(q*float64(len(t.took))), len(t.took)-1)]
}

func (t *times) good() bool { return len(t.took) > 0 && t.errors == 0 }

// beside formats the p99 next to the p99 without an attack.
func (t *times) beside(calm *times) string {
	p99 := func(t *times) float64 { return float64(t.quantile(0.99).Microseconds()) / 1000 }
	text := fmt.Sprintf("%.1f ms (%.1f ms before)", p99(t), p99(calm))
	if t.errors > 0 {
		text += fmt.Sprintf(", %d errors", t.errors)
	}
	return text
}
