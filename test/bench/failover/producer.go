package failover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	recordSize = 1 << 10
	recordRate = 10_000 // a second
	burstEvery = 5 * time.Millisecond
)

// producer writes at a steady rate, as far as the brokers let it.
type producer struct {
	client *kgo.Client
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu     sync.Mutex
	took   []time.Duration // the acknowledgements since the last look
	failed error
}

func startProducer(bootstrap []string, topic string) (*producer, error) {
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(burstEvery),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &producer{client: k, cancel: cancel}
	value := make([]byte, recordSize)
	p.done.Go(func() {
		for rig.Sleep(ctx, burstEvery) == nil {
			begin := time.Now()
			for range recordRate * int(burstEvery) / int(time.Second) {
				k.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
					p.mu.Lock()
					defer p.mu.Unlock()
					p.took = append(p.took, time.Since(begin))
					if ctx.Err() == nil {
						p.failed = errors.Join(p.failed, err)
					}
				})
			}
		}
	})
	return p, nil
}

func (p *producer) stop() {
	p.cancel()
	p.done.Wait()
	p.client.Close()
}

// drained waits until nothing is left that had to wait.
func (p *producer) drained(ctx context.Context) error {
	for p.client.BufferedProduceRecords() > recordRate/10 {
		if err := rig.Sleep(ctx, burstEvery); err != nil {
			return err
		}
	}
	return nil
}

// p99 returns that of the acknowledgements within a time from now on.
func (p *producer) p99(ctx context.Context, d time.Duration) (time.Duration, error) {
	p.mu.Lock()
	p.took = nil
	p.mu.Unlock()
	if err := rig.Sleep(ctx, d); err != nil {
		return 0, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return 0, p.failed
	}
	if len(p.took) == 0 {
		return 0, errors.New("nothing was acknowledged")
	}
	slices.Sort(p.took)
	return p.took[len(p.took)*99/100], nil
}
