package clients

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type franzProducer struct {
	k  *kgo.Client
	id string
}

func (f *franz) transactional(ctx context.Context, t *testing.T, id string, timeout time.Duration) (txnProducer, error) {
	k, err := f.open(kgo.TransactionalID(id), kgo.TransactionTimeout(timeout), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return nil, err
	}
	t.Cleanup(k.Close)
	_, _, err = k.ProducerID(ctx)
	return franzProducer{k, id}, err
}

func (p franzProducer) write(ctx context.Context, topic, value string, offset int64) error {
	var records []*kgo.Record
	for i := range int32(txnPartitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: i, Value: []byte(value)})
	}
	if err := errors.Join(p.k.BeginTransaction(), p.k.ProduceSync(ctx, records...).FirstErr()); err != nil {
		return err
	}
	// franz-go has a call for offsets only in a group session, which test/harness/history and its own suite cover.
	topics, err := kadm.NewClient(p.k).ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group = p.id, topic
	if req.ProducerID, req.ProducerEpoch, err = p.k.ProducerID(ctx); err != nil {
		return err
	}
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}},
	}
	resp, err := req.RequestWith(ctx, p.k)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func (p franzProducer) end(ctx context.Context, commit bool) error {
	return p.k.EndTransaction(ctx, kgo.TransactionEndTry(commit))
}

func (f *franz) readCommitted(ctx context.Context, topic string, n int) ([]string, error) {
	return f.read(ctx, topic, "read_committed", n)
}

func (f *franz) read(ctx context.Context, topic, isolation string, n int) (values []string, err error) {
	level := kgo.ReadUncommitted()
	if isolation == "read_committed" {
		level = kgo.ReadCommitted()
	}
	k, err := f.open(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level))
	if err != nil {
		return nil, err
	}
	defer k.Close()
	for len(values) < n && err == nil {
		fetches := k.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		err = fetches.Err()
	}
	return values, err
}

type saramaProducer struct{ sarama.SyncProducer }

func (s *saramaClient) transactional(_ context.Context, t *testing.T, id string, timeout time.Duration) (txnProducer, error) {
	c := s.config()
	c.Net.MaxOpenRequests = 1
	c.Producer.Idempotent, c.Producer.RequiredAcks, c.Producer.Return.Successes = true, sarama.WaitForAll, true
	c.Producer.Partitioner = sarama.NewManualPartitioner
	c.Producer.Transaction.ID, c.Producer.Transaction.Timeout = id, timeout
	p, err := sarama.NewSyncProducer(s.bootstrap, c)
	if err == nil {
		t.Cleanup(func() { _ = p.Close() })
	}
	return saramaProducer{p}, err
}

func (p saramaProducer) write(_ context.Context, topic, value string, offset int64) error {
	var messages []*sarama.ProducerMessage
	for i := range int32(txnPartitions) {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: i, Value: sarama.StringEncoder(value)})
	}
	offsets := map[string][]*sarama.PartitionOffsetMetadata{topic: {{Offset: offset, LeaderEpoch: -1}}}
	return errors.Join(p.BeginTxn(), p.SendMessages(messages), p.AddOffsetsToTxn(offsets, topic))
}

func (p saramaProducer) end(_ context.Context, commit bool) error {
	if !commit {
		return p.AbortTxn()
	}
	err := p.CommitTxn()
	if errors.Is(err, sarama.ErrProducerFenced) { // sarama has no text for this code
		return kerr.ProducerFenced
	}
	return err
}

func (s *saramaClient) readCommitted(ctx context.Context, topic string, n int) (values []string, err error) {
	c := s.config()
	c.Consumer.IsolationLevel = sarama.ReadCommitted
	consumer, err := sarama.NewConsumer(s.bootstrap, c)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	for i := range int32(txnPartitions) {
		partition, err := consumer.ConsumePartition(topic, i, sarama.OffsetOldest)
		if err != nil {
			return nil, err
		}
		defer partition.Close()
		for range n / txnPartitions {
			select {
			case m := <-partition.Messages():
				values = append(values, string(m.Value))
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
	return values, nil
}
