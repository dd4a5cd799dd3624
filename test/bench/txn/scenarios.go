package txn

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// latency measures one producer that commits one-record transactions back to back.
func (b *bench) latency(ctx context.Context) error {
	latency := func(broker *rig.Broker, flush bool, d time.Duration) func() (float64, error) {
		return func() (float64, error) {
			t, err := newTopic(ctx, broker, 1)
			if err != nil {
				return 0, err
			}
			defer t.close(ctx)
			if broker == b.kafka {
				if err := t.flushEveryRecord(ctx, flush); err != nil {
					return 0, err
				}
			}
			var millis []float64
			for end := time.Now().Add(d); time.Now().Before(end); {
				start := time.Now()
				if err := t.commitOne(ctx, t.producers[0]); err != nil {
					return 0, err
				}
				millis = append(millis, time.Since(start).Seconds()*1000)
			}
			return rig.Median(millis), nil
		}
	}
	if err := b.compileKafka(ctx); err != nil {
		return err
	}
	const d = 5 * time.Second
	ms, err := rig.Interleave(b.Rounds, latency(b.ours, true, d), latency(b.kafka, true, d), latency(b.kafka, false, d))
	if err != nil {
		return err
	}
	const what = "One-record transactions: median duration relative to Kafka "
	b.Report.Ratio(what+"with `flush.messages=1`", rig.Ratio{Of: ms[0], To: ms[1], Unit: "ms"})
	b.Report.Ratio(what+"without flushes", rig.Ratio{Of: ms[0], To: ms[2], Unit: "ms"})
	return nil
}

// compileKafka runs so many small transactions that the JVM compiles the code that handles them.
func (b *bench) compileKafka(ctx context.Context) error {
	t, err := newTopic(ctx, b.kafka, 32)
	if err != nil {
		return err
	}
	defer t.close(ctx)
	end := time.Now().Add(b.warmUp)
	return t.eachProducer(func(p *kgo.Client) error {
		for time.Now().Before(end) {
			if err := t.commitOne(ctx, p); err != nil {
				return err
			}
		}
		return nil
	})
}

// throughput measures producers that write full batches at a fixed rate and commit every 100 ms. At full speed,
// the faster broker would get larger transactions.
func (b *bench) throughput(ctx context.Context) error {
	const (
		producers = 4
		interval  = 100 * time.Millisecond
		batches   = 8 * partitions // per transaction; about 40 MB/s in total
	)
	cost := func(broker *rig.Broker, d time.Duration) func() (float64, error) {
		return func() (float64, error) {
			t, err := newTopic(ctx, broker, producers)
			if err != nil {
				return 0, err
			}
			defer t.close(ctx)
			if broker == b.kafka {
				if err := t.flushEveryRecord(ctx, false); err != nil {
					return 0, err
				}
			}
			transactions := int(d / interval)
			cpu, err := broker.CPU(func() error {
				return t.eachProducer(func(p *kgo.Client) error {
					tick := time.NewTicker(interval)
					defer tick.Stop()
					for range transactions {
						if err := t.writeBatches(ctx, p, batches, kgo.TryCommit); err != nil {
							return err
						}
						<-tick.C
					}
					return nil
				})
			})
			return cpu.Seconds() / gigabytes(producers*transactions*batches*batchRecords), err
		}
	}
	if _, err := cost(b.kafka, b.warmUp)(); err != nil {
		return err
	}
	const d = 8 * time.Second
	cpu, err := rig.Interleave(b.Rounds, cost(b.ours, d), cost(b.kafka, d))
	if err != nil {
		return err
	}
	b.Report.Ratio("16 KiB batches, a commit every 100 ms: broker CPU relative to Kafka",
		rig.Ratio{Of: cpu[0], To: cpu[1], Unit: "CPU-s/GB"})
	return nil
}

// consume measures both isolation levels on the same log. Both costs are per gigabyte of that log, because the
// broker also sends aborted records to a read_committed consumer.
func (b *bench) consume(ctx context.Context) error {
	const (
		producers    = 8
		transactions = 200 // per producer, each with one batch per partition
		passes       = 15
		written      = producers * transactions * partitions * batchRecords
	)
	var measurements []func() (float64, error)
	for _, broker := range []*rig.Broker{b.ours, b.kafka} {
		t, err := newTopic(ctx, broker, producers)
		if err != nil {
			return err
		}
		defer t.close(ctx)
		err = t.eachProducer(func(p *kgo.Client) error {
			for i := range transactions {
				if err := t.writeBatches(ctx, p, partitions, kgo.TransactionEndTry(i%10 != 0)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		cost := func(level kgo.IsolationLevel, records int) func() (float64, error) {
			return func() (float64, error) {
				cpu, err := broker.CPU(func() error {
					for range passes {
						if err := t.read(ctx, level, records); err != nil {
							return err
						}
					}
					return nil
				})
				return cpu.Seconds() / gigabytes(passes*written), err
			}
		}
		committed := cost(kgo.ReadCommitted(), written/10*9)
		if _, err := committed(); err != nil { // warms up
			return err
		}
		measurements = append(measurements, committed, cost(kgo.ReadUncommitted(), written))
	}
	cpu, err := rig.Interleave(b.Rounds, measurements...)
	if err != nil {
		return err
	}
	b.Report.Ratio("One transaction in ten aborted: broker CPU of `read_committed` relative to `read_uncommitted`",
		rig.Ratio{Of: cpu[0], To: cpu[1], Unit: "CPU-s/GB"})
	b.Report.Measure("The same for Kafka", rig.Ratio{Of: cpu[2], To: cpu[3], Unit: "CPU-s/GB"}.String())
	return nil
}

func gigabytes(records int) float64 { return float64(records) * recordBytes / 1e9 }
