package txn

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	partitions   = 8
	recordBytes  = 1000
	batchRecords = 16 // fill a batch of 16 KiB
)

var value = make([]byte, recordBytes)

// topic is a new topic with transactional producers.
type topic struct {
	name      string
	broker    *rig.Broker
	admin     *kadm.Client
	producers []*kgo.Client
}

// newTopic returns once every producer has aborted a transaction on all partitions, so that no measurement
// includes connecting or loading a coordinator.
func newTopic(ctx context.Context, broker *rig.Broker, producers int) (*topic, error) {
	client, err := broker.Client(kgo.DisableClientMetrics())
	if err != nil {
		return nil, err
	}
	t := &topic{name: "txn-" + rand.Text(), broker: broker, admin: kadm.NewClient(client)}
	if err := t.open(ctx, producers); err != nil {
		t.close(ctx)
		return nil, fmt.Errorf("prepare a topic on %s: %w", broker.Name, err)
	}
	return t, nil
}

func (t *topic) open(ctx context.Context, producers int) error {
	configs := map[string]*string{"min.insync.replicas": new("2")}
	if _, err := t.admin.CreateTopic(ctx, partitions, nodes, configs, t.name); err != nil {
		return err
	}
	if _, err := rig.InSync(ctx, t.admin, t.name, partitions, nodes); err != nil {
		return err
	}
	for i := range producers {
		p, err := t.broker.Client(kgo.TransactionalID(fmt.Sprintf("%s-%d", t.name, i)), kgo.DefaultProduceTopic(t.name),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerBatchMaxBytes(16<<10), kgo.ManualFlushing(), kgo.MetadataMinAge(100*time.Millisecond),
			kgo.UnknownTopicRetries(-1), kgo.DisableClientMetrics())
		if err != nil {
			return err
		}
		t.producers = append(t.producers, p)
	}
	return t.eachProducer(func(p *kgo.Client) error {
		records := make([]*kgo.Record, partitions)
		for i := range records {
			records[i] = &kgo.Record{Partition: int32(i)}
		}
		return transact(ctx, p, records, kgo.TryAbort)
	})
}

// close deletes the topic, so that writing back its pages does not slow the next measurement.
func (t *topic) close(ctx context.Context) {
	for _, p := range t.producers {
		p.Close()
	}
	_, _ = t.admin.DeleteTopic(ctx, t.name)
	t.admin.Close()
	_ = rig.Sleep(ctx, 1500*time.Millisecond) // Kafka removes the files after a second
}

// flushEveryRecord sets or removes flush.messages=1 on Kafka. It includes the transaction log, which Chronik
// always flushes.
func (t *topic) flushEveryRecord(ctx context.Context, flush bool) error {
	return rig.FlushEveryRecord(ctx, t.admin, flush, t.name, "__transaction_state")
}

// eachProducer runs work for all producers concurrently.
func (t *topic) eachProducer(work func(*kgo.Client) error) error {
	errs := make([]error, len(t.producers))
	var wg sync.WaitGroup
	for i, p := range t.producers {
		wg.Go(func() { errs[i] = work(p) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// commitOne commits a transaction with one record of 100 bytes.
func (t *topic) commitOne(ctx context.Context, p *kgo.Client) error {
	return transact(ctx, p, []*kgo.Record{{Value: value[:100]}}, kgo.TryCommit)
}

// writeBatches writes a transaction of full batches, spread evenly over the partitions.
func (t *topic) writeBatches(ctx context.Context, p *kgo.Client, batches int, end kgo.TransactionEndTry) error {
	records := make([]*kgo.Record, batches*batchRecords)
	for i := range records {
		records[i] = &kgo.Record{Partition: int32(i % partitions), Value: value}
	}
	return transact(ctx, p, records, end)
}

func transact(ctx context.Context, p *kgo.Client, records []*kgo.Record, end kgo.TransactionEndTry) error {
	if err := p.BeginTransaction(); err != nil {
		return err
	}
	var first kgo.FirstErrPromise
	for _, r := range records {
		p.Produce(ctx, r, first.Promise())
	}
	if err := p.Flush(ctx); err != nil {
		return err
	}
	if err := first.Err(); err != nil {
		return err
	}
	return p.EndTransaction(ctx, end)
}

// read consumes the topic from its start, and fails unless it gets exactly the expected number of values.
func (t *topic) read(ctx context.Context, level kgo.IsolationLevel, want int) error {
	consumer, err := t.broker.Client(kgo.ConsumeTopics(t.name), kgo.FetchIsolationLevel(level), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer consumer.Close()
	got := 0
	for got < want {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read from %s, after %d of %d records: %w", t.broker.Name, got, want, err)
		}
		for r := range fetches.RecordsAll() {
			if len(r.Value) > 0 {
				got++
			}
		}
	}
	if got != want {
		return fmt.Errorf("read %d records from %s, want %d", got, t.broker.Name, want)
	}
	return nil
}
