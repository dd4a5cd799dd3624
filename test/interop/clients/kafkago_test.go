package clients

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/protocol"
)

type kafkaGo struct {
	bootstrap []string
	transport *kafka.Transport
	dialer    *kafka.Dialer // of readers; nil: kafka-go's own
}

func newKafkaGo(t *testing.T, bootstrap []string) testClient {
	k := &kafkaGo{bootstrap: bootstrap, transport: &kafka.Transport{MetadataTTL: 100 * time.Millisecond}}
	t.Cleanup(k.transport.CloseIdleConnections)
	return k
}

func (k *kafkaGo) createTopic(ctx context.Context, topic string, partitions int) error {
	c := &kafka.Client{Addr: kafka.TCP(k.bootstrap...), Transport: k.transport, Timeout: time.Minute}
	// MetadataTTL is also the timeout of each metadata request. Until one succeeds, kafka-go knows no controller.
	for ctx.Err() == nil {
		_, err := c.Metadata(ctx, &kafka.MetadataRequest{})
		if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		time.Sleep(k.transport.MetadataTTL)
	}
	resp, err := c.CreateTopics(ctx, &kafka.CreateTopicsRequest{
		Topics: []kafka.TopicConfig{{Topic: topic, NumPartitions: partitions, ReplicationFactor: 1}},
	})
	if err != nil {
		return err
	}
	return resp.Errors[topic]
}

func (k *kafkaGo) produce(ctx context.Context, topic string, recs []record, o produceOptions) error {
	w := &kafka.Writer{
		Addr: kafka.TCP(k.bootstrap...), Transport: k.transport, Topic: topic, Balancer: &kafka.Hash{}, BatchTimeout: 5 * time.Millisecond,
		RequiredAcks: kafka.RequiredAcks(o.acks), MaxAttempts: 50, WriteBackoffMax: 100 * time.Millisecond,
		Compression: map[string]kafka.Compression{
			"none": 0, "gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd,
		}[o.codec],
	}
	var ms []kafka.Message
	for _, r := range recs {
		ms = append(ms, kafka.Message{Key: []byte(r.key), Value: []byte(r.value)})
	}
	return errors.Join(writeAll(ctx, w, ms), w.Close())
}

// writeAll writes messages again whose partition had no leader, or whose topic the node that was asked had not heard of yet: kafka-go does
// not, and works with what it was told about the cluster before.
func writeAll(ctx context.Context, w *kafka.Writer, ms []kafka.Message) error {
	for {
		err := w.WriteMessages(ctx, ms...)
		if errors.Is(err, kafka.UnknownTopicOrPartition) && ctx.Err() == nil {
			continue
		}
		var each kafka.WriteErrors
		if !errors.As(err, &each) {
			return err
		}
		var again []kafka.Message
		for i, e := range each {
			switch {
			case errors.Is(e, protocol.ErrNoLeader):
				again = append(again, ms[i])
			case e != nil:
				return err
			}
		}
		ms = again
	}
}

type kafkaGoMember struct {
	r      *kafka.Reader
	cancel context.CancelFunc
	done   chan struct{}
}

func (k *kafkaGo) join(ctx context.Context, group, topic string, got func(record)) (member, error) {
	r := kafka.NewReader(kafka.ReaderConfig{
		Brokers: k.bootstrap, GroupID: group, Topic: topic, StartOffset: kafka.FirstOffset, MaxWait: 100 * time.Millisecond,
		JoinGroupBackoff: 100 * time.Millisecond, HeartbeatInterval: 200 * time.Millisecond, Dialer: k.dialer,
		SessionTimeout: 10 * time.Second, RebalanceTimeout: 10 * time.Second, // a member that lost its connections joins anew, beside what it was
	})
	ctx, cancel := context.WithCancel(ctx)
	m := &kafkaGoMember{r, cancel, make(chan struct{})}
	go func() {
		defer close(m.done)
		for ctx.Err() == nil {
			msg, err := r.FetchMessage(ctx)
			if err != nil {
				continue // a partition whose leader was away three times in a row: the reader tells it, and goes on
			}
			got(record{string(msg.Key), string(msg.Value)})
			// After a rebalance the commit of a lost partition fails; its new owner reads it again.
			_ = r.CommitMessages(ctx, msg)
		}
	}()
	return m, nil
}

func (m *kafkaGoMember) leave() error {
	m.cancel()
	<-m.done
	return m.r.Close()
}

// readKept reads a topic from start to end.
func (k *kafkaGo) readKept(ctx context.Context, topic string, got func(kept)) error {
	partitions, err := kafka.DefaultDialer.LookupPartitions(ctx, "tcp", k.bootstrap[0], topic)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		if err := k.readPartition(ctx, topic, p.ID, got); err != nil {
			return err
		}
	}
	return nil
}

func (k *kafkaGo) readPartition(ctx context.Context, topic string, partition int, got func(kept)) error {
	conn, err := kafka.DialLeader(ctx, "tcp", k.bootstrap[0], topic, partition)
	if err != nil {
		return err
	}
	end, err := conn.ReadLastOffset()
	if err := errors.Join(err, conn.Close()); err != nil {
		return err
	}
	r := kafka.NewReader(kafka.ReaderConfig{Brokers: k.bootstrap, Topic: topic, Partition: partition, MaxWait: 100 * time.Millisecond, MaxBytes: 10_000})
	defer r.Close()
	for r.Offset() < end {
		m, err := r.ReadMessage(ctx)
		if err != nil && ctx.Err() == nil {
			continue // told after three attempts; the reader goes on
		}
		if err != nil {
			return err
		}
		got(kept{int32(m.Partition), m.Offset, string(m.Key), string(m.Value), m.Value == nil})
	}
	return nil
}
