//go:build cgo

package clients

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	rdkafka "github.com/confluentinc/confluent-kafka-go/v2/kafka"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

type rdkafkaProducer struct{ *rdkafka.Producer }

func (r *rdkafkaClient) transactional(ctx context.Context, t *testing.T, id string, timeout time.Duration) (txnProducer, error) {
	p, err := rdkafka.NewProducer(r.with(rdkafka.ConfigMap{
		"transactional.id": id, "transaction.timeout.ms": int(timeout.Milliseconds()), "log_level": 0,
	}))
	if err != nil {
		return nil, err
	}
	t.Cleanup(p.Close)
	return rdkafkaProducer{p}, p.InitTransactions(ctx)
}

func (p rdkafkaProducer) write(ctx context.Context, topic, value string, offset int64) error {
	if err := p.BeginTransaction(); err != nil {
		return err
	}
	delivered := make(chan rdkafka.Event, txnPartitions)
	for i := range int32(txnPartitions) {
		m := &rdkafka.Message{TopicPartition: rdkafka.TopicPartition{Topic: &topic, Partition: i}, Value: []byte(value)}
		if err := p.Produce(m, delivered); err != nil {
			return err
		}
	}
	for range txnPartitions {
		if err := (<-delivered).(*rdkafka.Message).TopicPartition.Error; err != nil {
			return err
		}
	}
	group, err := rdkafka.NewTestConsumerGroupMetadata(topic)
	if err != nil {
		return err
	}
	return p.SendOffsetsToTransaction(ctx, []rdkafka.TopicPartition{{Topic: &topic, Offset: rdkafka.Offset(offset)}}, group)
}

func (p rdkafkaProducer) end(ctx context.Context, commit bool) error {
	if commit {
		return p.CommitTransaction(ctx)
	}
	return p.AbortTransaction(ctx)
}

func (r *rdkafkaClient) readCommitted(ctx context.Context, topic string, n int) ([]string, error) {
	return r.read(ctx, topic, "read_committed", n)
}

func (r *rdkafkaClient) read(ctx context.Context, topic, isolation string, n int) (values []string, err error) {
	c, err := rdkafka.NewConsumer(r.with(rdkafka.ConfigMap{
		"group.id": topic + "-reader", "isolation.level": isolation, "enable.auto.commit": false, "auto.offset.reset": "earliest",
	}))
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for err = c.Subscribe(topic, nil); len(values) < n && err == nil; err = ctx.Err() {
		if m, ok := c.Poll(100).(*rdkafka.Message); ok {
			values = append(values, string(m.Value))
		}
	}
	return values, err
}

// At most errors librdkafka looks for the transaction coordinator forever. While a cluster of an earlier
// release lacks the feature, it must fail immediately and show the remedy.
func TestRdkafkaBeforeTransactionsAreEnabled(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	unpackFolder(t, earlierData, filepath.Join(dir, "node-1"))
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Dir: dir})
	_, err := newRdkafka(t, cl.Bootstrap()).(txnClient).transactional(patient(t), t, "till", time.Minute)
	if e, ok := errors.AsType[rdkafka.Error](err); !ok || !e.IsFatal() || !strings.Contains(e.Error(), "cluster upgrade") {
		t.Errorf("InitTransactions: %v", err)
	}
}
