package replication

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// The durations in these tests are on fake time.
const (
	flushLinger       = 15 * time.Millisecond // well above the variation of a round trip
	scatterPartitions = 12
)

// scatter writes records to random partitions without waiting for them, until ctx ends.
func scatter(ctx context.Context, k *kgo.Client, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	for ctx.Err() == nil {
		k.Produce(ctx, &kgo.Record{Partition: random.Int32N(scatterPartitions)}, nil)
		time.Sleep(time.Millisecond)
	}
}

// medianLatency repeats an operation, with pauses in which lingering appends gather.
func (c *clientCluster) medianLatency(operation func() error) time.Duration {
	all := make([]time.Duration, 21)
	for i := range all {
		time.Sleep(6 * time.Millisecond)
		began := time.Now()
		c.Must(operation())
		all[i] = time.Since(began)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// produceTimes measures Produce requests on the wire, so that the clients' own linger does not blur the brokers'.
type produceTimes struct{ sum, count atomic.Int64 }

func (p *produceTimes) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if kmsg.Key(key) == kmsg.Produce {
		p.sum.Add(int64(e.DurationE2E()))
		p.count.Add(1)
	}
}

// mean returns the mean duration of the requests in the next half second.
func (p *produceTimes) mean() time.Duration {
	sum, count := p.sum.Load(), p.count.Load()
	time.Sleep(500 * time.Millisecond)
	return time.Duration((p.sum.Load() - sum) / max(p.count.Load()-count, 1))
}

func TestOnlyBatchingProducersLinger(t *testing.T) {
	o := testcluster.Options{Latency: 100 * time.Microsecond, Properties: map[string]string{"log.flush.linger.ms": "15"}}
	onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		var load sync.WaitGroup
		defer load.Wait()
		defer cancel()
		client := func(linger time.Duration, opts ...kgo.Opt) *kgo.Client {
			return c.Client("producer", append(opts,
				kgo.DefaultProduceTopic(orders), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(linger))...)
		}
		plain, transactional := client(0), client(0, kgo.TransactionalID("t"))
		defer plain.Close()
		defer transactional.Close()
		admin := kadm.NewClient(plain)
		_, err := admin.CreateTopic(ctx, scatterPartitions, 3, nil, orders)
		c.Must(err)
		produce := func(k *kgo.Client) error { return k.ProduceSync(ctx, &kgo.Record{}).FirstErr() }
		waiting := map[string]func() error{
			"synchronous produce": func() error { return produce(plain) },
			"offset commit":       func() error { return admin.CommitAllOffsets(ctx, "g", kadm.Offsets{orders: {0: {Topic: orders}}}) },
			"transaction": func() error {
				return errors.Join(transactional.BeginTransaction(), produce(transactional), transactional.EndTransaction(ctx, kgo.TryCommit))
			},
		}
		for _, operation := range waiting { // creates the internal topics
			c.Must(operation())
		}

		batched := &produceTimes{}
		for seed := range uint64(4) {
			k := client(10*time.Millisecond, kgo.WithHooks(batched))
			defer k.Close()
			load.Go(func() { scatter(ctx, k, seed) })
		}
		time.Sleep(300 * time.Millisecond) // the brokers learn the producers' cadence
		lingering, enabled := batched.mean(), map[string]time.Duration{}
		for name, operation := range waiting {
			enabled[name] = c.medianLatency(operation)
		}

		_, err = admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.flush.linger.ms", Value: new("0")}})
		c.Must(err)
		for name, operation := range waiting {
			if disabled := c.medianLatency(operation); enabled[name] > disabled*3/2 {
				t.Errorf("%s: %v with the linger, and %v with log.flush.linger.ms=0", name, enabled[name], disabled)
			}
		}
		disabled := batched.mean()
		if added := lingering - disabled; added < time.Millisecond || added > flushLinger {
			t.Errorf("a batching producer waits for %v, and for %v with log.flush.linger.ms=0", lingering, disabled)
		}
	})
}
