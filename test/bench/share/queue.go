package share

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

const (
	topic       = "queue"
	partitions  = 8
	consumers   = 8
	recordBytes = 1 << 10
	// These are the defaults of Kafka's Java clients.
	batchBytes = 16 << 10
	maxRecords = 500
	// Kafka visits every batch within this limit, so the default of 50 MiB would handicap it on a backlog.
	fetchBytes = 1 << 20
	failEvery  = 100
)

// queue is a topic with a backlog. Each measurement consumes it with a new group.
type queue struct {
	broker  *rig.Broker
	client  *kgo.Client
	admin   *kadm.Client
	records int
	// With a backoff, the consumers release one record in failEvery at its first delivery.
	backoff time.Duration
}

func newQueue(ctx context.Context, broker *rig.Broker, records int, configs map[string]*string) (*queue, error) {
	client, err := broker.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.DisableClientMetrics())
	if err != nil {
		return nil, err
	}
	q := &queue{broker: broker, client: client, admin: kadm.NewClient(client), records: records}
	fmt.Fprintf(os.Stderr, "%s: writing the backlog\n", broker.Name)
	if err := q.fill(ctx, configs); err != nil {
		client.Close()
		return nil, fmt.Errorf("write the backlog to %s: %w", broker.Name, err)
	}
	return q, nil
}

func (q *queue) fill(ctx context.Context, configs map[string]*string) error {
	configs["min.insync.replicas"] = new("2")
	if _, err := q.admin.CreateTopic(ctx, partitions, nodes, configs, topic); err != nil {
		return err
	}
	if _, err := rig.InSync(ctx, q.admin, topic, partitions, nodes); err != nil {
		return err
	}
	var first kgo.FirstErrPromise
	value := make([]byte, recordBytes)
	for i := range q.records {
		q.client.Produce(ctx, &kgo.Record{Partition: int32(i % partitions), Value: value}, first.Promise())
	}
	return first.Err()
}

// warmUp drains the queue for d, and at least once.
func (q *queue) warmUp(ctx context.Context, d time.Duration) error {
	for began := time.Now(); ; {
		if _, err := q.drain(ctx); err != nil || time.Since(began) >= d {
			return err
		}
	}
}

// drain measures from a stable assignment until the broker has confirmed the first acknowledgment of every record.
func (q *queue) drain(ctx context.Context) (result, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	group := rand.Text()
	if err := q.configure(ctx, group); err != nil {
		return result{}, err
	}
	var members []*kgo.Client
	for range consumers {
		member, err := q.broker.Client(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(maxRecords),
			kgo.FetchMaxWait(50*time.Millisecond), // the last acknowledgements wait for a fetch that finds nothing
			kgo.FetchMaxBytes(fetchBytes), kgo.MetadataMinAge(100*time.Millisecond), kgo.DisableClientMetrics(),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
				if err := results.Error(); err != nil {
					fail(err)
				}
			}))
		if err != nil {
			return result{}, err
		}
		defer member.Close()
		members = append(members, member)
	}
	if err := q.awaitAssignment(ctx, group); err != nil {
		return result{}, err
	}
	began := time.Now()
	cpu, err := q.broker.CPU(func() error { return q.acceptAll(ctx, members) })
	if err = errors.Join(context.Cause(ctx), err); err != nil {
		return result{}, fmt.Errorf("consume from %s: %w", q.broker.Name, err)
	}
	r := result{float64(q.records) / time.Since(began).Seconds(), cpu.Seconds() / (float64(q.records) * recordBytes / 1e9)}
	fmt.Fprintf(os.Stderr, "%s: %.0f records/s, %.2f CPU-s/GB\n", q.broker.Name, r.rate, r.cpu)
	return r, nil
}

func (q *queue) configure(ctx context.Context, group string) error {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	if q.backoff > 0 {
		req.Resources[0].Configs = append(req.Resources[0].Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name: "share.retry.backoff.ms", Value: new(fmt.Sprint(q.backoff.Milliseconds())),
		})
	}
	resp, err := req.RequestWith(ctx, q.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// awaitAssignment waits until every member has one partition.
func (q *queue) awaitAssignment(ctx context.Context, group string) error {
	for assigned := 0; assigned < consumers; {
		resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}).RequestWith(ctx, q.client)
		if ended := rig.Sleep(ctx, 250*time.Millisecond); ended != nil {
			return fmt.Errorf("wait for the assignment of %s: %w", q.broker.Name, errors.Join(ended, err))
		}
		if err != nil {
			continue // the first group waits for __consumer_offsets
		}
		assigned = 0
		for _, m := range resp.Groups[0].Members {
			if t := m.Assignment.TopicPartitions; len(t) == 1 && len(t[0].Partitions) == 1 {
				assigned++
			}
		}
	}
	return nil
}

func (q *queue) acceptAll(ctx context.Context, members []*kgo.Client) error {
	polling, stop := context.WithCancel(ctx)
	defer stop()
	seen, errs := make([]atomic.Bool, q.records), make([]error, len(members))
	var distinct atomic.Int64
	var wg sync.WaitGroup
	for i, member := range members {
		wg.Go(func() {
			for polling.Err() == nil {
				fetches := member.PollFetches(polling)
				if polling.Err() == nil {
					errs[i] = fetches.Err()
				}
				var fresh int64
				for r := range fetches.RecordsAll() {
					if !seen[r.Offset*partitions+int64(r.Partition)].Swap(true) {
						fresh++
					}
					if q.backoff > 0 && r.Offset%failEvery == 0 && r.DeliveryCount() == 1 {
						r.Ack(kgo.AckRelease)
					}
				}
				member.MarkAcks(kgo.AckAccept)
				if distinct.Add(fresh) == int64(q.records) || errs[i] != nil {
					stop()
				}
			}
			errs[i] = errors.Join(errs[i], member.FlushAcks(ctx))
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
