package growth

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	allPartitions   = 5000
	idleFor         = 30 * time.Second
	recordsASecond  = 200 // while the node is killed
	producingBefore = 3 * time.Second
)

// partitions measures a node with 5,000 partitions, in one topic and in 500.
func (b *bench) partitions(ctx context.Context) error {
	for _, s := range []shape{
		{"1 topic of 5,000 partitions", 1, allPartitions},
		{"500 topics of 10 partitions", 500, allPartitions / 500},
	} {
		if err := b.partitionsIn(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// shape is how the partitions are divided.
type shape struct {
	name               string
	topics, partitions int
}

func topicName(i int) string { return fmt.Sprintf("growth-%03d", i) }

func (b *bench) partitionsIn(ctx context.Context, s shape) error {
	n, k, err := b.node(ctx)
	if err != nil {
		return err
	}
	defer n.Kill9()
	defer k.Close()
	before, err := openFiles(n.Pid())
	if err != nil {
		return err
	}
	began := time.Now()
	for i := range s.topics {
		if err := createTopic(ctx, k, topicName(i), s.partitions); err != nil {
			return err
		}
	}
	if err := s.served(ctx, k); err != nil {
		return err
	}
	b.Report.Measure(s.name+": created and served", seconds(time.Since(began)))

	if err := s.fill(ctx, k); err != nil {
		return err
	}
	if err := b.reportFiles(n, s.name+": open files per partition", before); err != nil {
		return err
	}
	if err := b.idle(ctx, n, s); err != nil {
		return err
	}
	if err := b.reportFiles(n, s.name+": open files per idle partition", before); err != nil {
		return err
	}
	served, err := s.killed(ctx, n, k)
	if err != nil {
		return err
	}
	b.Report.Measure(s.name+": served again after kill -9", seconds(served))
	return nil
}

// reportFiles reports the node's open files per partition, without the ones that it had before.
func (b *bench) reportFiles(n *proctest.Node, name string, before int) error {
	after, err := openFiles(n.Pid())
	if err != nil {
		return err
	}
	files := float64(after-before) / allPartitions
	b.Report.Amount(name, fmt.Sprintf("%.2f", files), files)
	return nil
}

// idle takes the CPU that a node uses while nobody asks it anything.
func (b *bench) idle(ctx context.Context, n *proctest.Node, s shape) error {
	if err := rig.Sleep(ctx, idleFor/3); err != nil { // what the writes before have left to do
		return err
	}
	before, err := rig.Processor(n.Pid())
	if err != nil {
		return err
	}
	began := time.Now()
	if err := rig.Sleep(ctx, idleFor); err != nil {
		return err
	}
	after, err := rig.Processor(n.Pid())
	if err != nil {
		return err
	}
	share := float64(after-before) / float64(time.Since(began)) * 100
	b.Report.Measure(s.name+": idle CPU", fmt.Sprintf("%.1f%% of a core", share))
	return nil
}

// killed ends the node while it takes records, and returns how long it takes until every partition is served again.
func (s shape) killed(ctx context.Context, n *proctest.Node, k *kgo.Client) (time.Duration, error) {
	load, stop := context.WithCancel(ctx)
	defer stop()
	var taken atomic.Int64
	var wg sync.WaitGroup
	wg.Go(func() {
		for load.Err() == nil {
			r := &kgo.Record{Topic: topicName(rand.IntN(s.topics)), Partition: rand.Int32N(int32(s.partitions)), Value: make([]byte, 100)}
			k.Produce(load, r, func(_ *kgo.Record, err error) {
				if err == nil {
					taken.Add(1)
				}
			})
			_ = rig.Sleep(load, time.Second/recordsASecond)
		}
	})
	if err := rig.Sleep(ctx, producingBefore); err != nil {
		return 0, err
	}
	n.Kill9()
	stop()
	wg.Wait()
	if taken.Load() == 0 {
		return 0, errors.New("no record was taken before the node was killed")
	}
	began := time.Now()
	if err := restart(ctx, n); err != nil {
		return 0, err
	}
	err := s.served(ctx, k)
	return time.Since(began), err
}

func createTopic(ctx context.Context, k *kgo.Client, name string, partitions int) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 60_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, int32(partitions), 1
	req.Topics = append(req.Topics, t)
	resp, err := k.Broker(1).Request(ctx, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
}

// served waits until the broker answers for every partition.
func (s shape) served(ctx context.Context, k *kgo.Client) error {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	for i := range s.topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topicName(i)
		for j := range s.partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp, p.CurrentLeaderEpoch = int32(j), -1, -1
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	for {
		resp, err := k.Broker(1).Request(ctx, req)
		if err == nil {
			for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
				for _, p := range t.Partitions {
					if err == nil {
						err = kerr.ErrorForCode(p.ErrorCode)
					}
				}
			}
			if err == nil {
				return nil
			}
		}
		if serr := rig.Sleep(ctx, 5*time.Millisecond); serr != nil {
			return errors.Join(err, serr)
		}
	}
}

// fill gives every partition a record.
func (s shape) fill(ctx context.Context, k *kgo.Client) error {
	var failed atomic.Pointer[error]
	for i := range s.topics {
		for j := range s.partitions {
			k.Produce(ctx, &kgo.Record{Topic: topicName(i), Partition: int32(j), Value: make([]byte, 100)}, func(_ *kgo.Record, err error) {
				if err != nil {
					failed.Store(&err)
				}
			})
		}
	}
	err := k.Flush(ctx)
	if e := failed.Load(); e != nil {
		err = errors.Join(err, *e)
	}
	return err
}
