//go:build cgo

package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rdkafka "github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

// rdkafkaClient is librdkafka inside a Go program: the library of Python, .NET, Node, PHP and
// Ruby users, linked statically by confluent-kafka-go.
type rdkafkaClient struct {
	bootstrap string
	secure    map[string]string
}

func newRdkafka(_ *testing.T, bootstrap []string) testClient {
	return &rdkafkaClient{bootstrap: strings.Join(bootstrap, ",")}
}

func (r *rdkafkaClient) as(l login) { r.secure = librdkafkaLogin(l) }

// with returns a configuration for the cluster.
func (r *rdkafkaClient) with(c rdkafka.ConfigMap) *rdkafka.ConfigMap {
	c["bootstrap.servers"] = r.bootstrap
	for name, value := range r.secure {
		c[name] = value
	}
	return &c
}

func (r *rdkafkaClient) createTopic(ctx context.Context, topic string, partitions int) error {
	a, err := rdkafka.NewAdminClient(r.with(rdkafka.ConfigMap{}))
	if err != nil {
		return err
	}
	defer a.Close()
	results, err := a.CreateTopics(ctx, []rdkafka.TopicSpecification{{Topic: topic, NumPartitions: partitions, ReplicationFactor: 1}})
	if err != nil {
		return err
	}
	if e := results[0].Error; e.Code() != rdkafka.ErrNoError {
		return e
	}
	return nil
}

func (r *rdkafkaClient) produce(ctx context.Context, topic string, recs []record, o produceOptions) error {
	p, err := rdkafka.NewProducer(r.with(rdkafka.ConfigMap{
		"compression.type": o.codec, "acks": o.acks, "enable.idempotence": o.idempotent,
		"linger.ms": 5, "log_level": 2,
	}))
	if err != nil {
		return err
	}
	defer p.Close()
	delivered := make(chan rdkafka.Event, len(recs))
	for _, rec := range recs {
		m := &rdkafka.Message{
			TopicPartition: rdkafka.TopicPartition{Topic: &topic, Partition: rdkafka.PartitionAny}, Key: []byte(rec.key), Value: []byte(rec.value),
		}
		if err := p.Produce(m, delivered); err != nil {
			return err
		}
	}
	for range recs {
		select {
		case e := <-delivered:
			if m, ok := e.(*rdkafka.Message); ok && m.TopicPartition.Error != nil {
				return m.TopicPartition.Error
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// readKept reads a topic from start to end, with check.crcs=true.
func (r *rdkafkaClient) readKept(ctx context.Context, topic string, got func(kept)) error {
	c, err := rdkafka.NewConsumer(r.with(rdkafka.ConfigMap{
		"group.id": "nobody", "enable.auto.commit": false, "check.crcs": true, "enable.partition.eof": true,
	}))
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := c.GetMetadata(&topic, false, 30_000)
	if err != nil {
		return err
	}
	var from []rdkafka.TopicPartition
	for _, p := range m.Topics[topic].Partitions {
		from = append(from, rdkafka.TopicPartition{Topic: &topic, Partition: p.ID, Offset: rdkafka.OffsetBeginning})
	}
	if err := c.Assign(from); err != nil {
		return err
	}
	for ended := map[int32]bool{}; len(ended) < len(from); {
		switch e := c.Poll(100).(type) {
		case *rdkafka.Message:
			if e.TopicPartition.Error != nil {
				return e.TopicPartition.Error
			}
			got(kept{e.TopicPartition.Partition, int64(e.TopicPartition.Offset), string(e.Key), string(e.Value), e.Value == nil})
		case rdkafka.PartitionEOF:
			ended[e.Partition] = true
		case rdkafka.Error:
			return e
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// stream produces record after record until it is told to stop.
func (r *rdkafkaClient) stream(_ context.Context, topic string, at pace, acked *atomic.Int64) (stop func() error, err error) {
	p, err := rdkafka.NewProducer(r.with(rdkafka.ConfigMap{"enable.idempotence": true, "linger.ms": 5, "log_level": 2}))
	if err != nil {
		return nil, err
	}
	var stopped atomic.Bool
	done := make(chan error, 1)
	go func() {
		defer p.Close()
		delivered := make(chan rdkafka.Event, at.ahead)
		var failed error
		settle := func() {
			if m, ok := (<-delivered).(*rdkafka.Message); ok && m.TopicPartition.Error != nil {
				failed = m.TopicPartition.Error
			}
			acked.Add(1)
		}
		sent := int64(0)
		for ; !stopped.Load() && failed == nil; sent++ {
			if sent-acked.Load() == int64(at.ahead) {
				settle()
			}
			rec := streamed(sent)
			failed = errors.Join(failed, p.Produce(&rdkafka.Message{
				TopicPartition: rdkafka.TopicPartition{Topic: &topic, Partition: rdkafka.PartitionAny}, Key: []byte(rec.key), Value: []byte(rec.value),
			}, delivered))
			time.Sleep(at.pause)
		}
		for failed == nil && acked.Load() < sent {
			settle()
		}
		done <- failed
	}()
	return func() error { stopped.Store(true); return <-done }, nil
}

type rdkafkaMember struct {
	c      *rdkafka.Consumer
	cancel context.CancelFunc
	done   chan struct{}
	first  error // of polls and commits
}

func (m *rdkafkaMember) trouble() error { return m.first }

// note keeps an error, unless it only says that a connection has ended or a coordinator has moved: librdkafka tells of that, and mends it by itself.
func (m *rdkafkaMember) note(err error) {
	var e rdkafka.Error
	if m.first != nil || !errors.As(err, &e) {
		return
	}
	switch e.Code() {
	case rdkafka.ErrTransport, rdkafka.ErrAllBrokersDown, rdkafka.ErrWaitCoord, rdkafka.ErrNotCoordinator, rdkafka.ErrCoordinatorNotAvailable, rdkafka.ErrCoordinatorLoadInProgress:
	default:
		if !strings.Contains(e.Error(), rdkafka.ErrTransport.String()) { // as in the middle of a login
			m.first = err
		}
	}
}

func (r *rdkafkaClient) join(ctx context.Context, group, topic string, got func(record)) (member, error) {
	c, err := rdkafka.NewConsumer(r.with(rdkafka.ConfigMap{
		"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": false,
		"partition.assignment.strategy": "cooperative-sticky", "session.timeout.ms": 10000, "topic.metadata.refresh.interval.ms": 500,
		"log_level": 2, // nodes that are killed are no news
	}))
	if err != nil {
		return nil, err
	}
	if err := c.Subscribe(topic, nil); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	m := &rdkafkaMember{c: c, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		var committed time.Time
		for ctx.Err() == nil {
			switch msg := c.Poll(100).(type) {
			case rdkafka.Error:
				m.note(msg)
			case *rdkafka.Message:
				if msg.TopicPartition.Error != nil {
					m.note(msg.TopicPartition.Error)
					continue
				}
				got(record{string(msg.Key), string(msg.Value)})
				// Not each record, or reading is slower than writing on a busy machine. After a rebalance the commit of a lost
				// partition fails; its new owner reads it again. leave commits the rest.
				if time.Since(committed) > 100*time.Millisecond {
					_, err := c.CommitMessage(msg)
					m.note(err)
					committed = time.Now()
				}
			}
		}
	}()
	return m, nil
}

// leave commits until nothing is left to commit: the coordinator may be away.
func (m *rdkafkaMember) leave() error {
	m.cancel()
	<-m.done
	deadline := time.Now().Add(20 * time.Second)
	for {
		_, err := m.c.Commit()
		var e rdkafka.Error
		if err == nil || errors.As(err, &e) && e.Code() == rdkafka.ErrNoOffset {
			return m.c.Close()
		}
		if time.Now().After(deadline) {
			return errors.Join(fmt.Errorf("commit: %w", err), m.c.Close())
		}
	}
}
