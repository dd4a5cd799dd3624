package endure

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// creations is how many topics a run creates, spread over its time.
const creations = 20

// patient lets a request take longer than a client usually waits: Kafka's first ones do on slow disks.
var patient = kgo.RequestTimeoutOverhead(time.Minute)

// work is what clients got done.
type work struct {
	created []time.Duration
	records int // written and read
	commits int
	errors  []error
}

// doWork creates topics, writes, reads in a group, and commits, all at the same time.
func doWork(ctx context.Context, bootstrap []string, duration time.Duration) (*work, error) {
	const topic, group = "work", "workers"
	admin, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.RetryTimeout(2*time.Minute), patient)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	adm := kadm.NewClient(admin)
	adm.SetTimeoutMillis(int32(time.Minute.Milliseconds()))
	for {
		_, err := adm.CreateTopic(ctx, 3, 1, nil, topic)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			break
		}
		if !errors.Is(err, kerr.RequestTimedOut) || ctx.Err() != nil {
			return nil, fmt.Errorf("create the first topic: %w", err)
		}
	}
	worker, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.DisableAutoCommit(), patient,
		kgo.DefaultProduceTopic(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer worker.Close()

	w := &work{}
	var mu sync.Mutex
	failed := func(what string, err error) {
		mu.Lock()
		defer mu.Unlock()
		w.errors = append(w.errors, fmt.Errorf("%s: %w", what, err))
	}
	working, done := context.WithTimeout(ctx, duration)
	defer done()
	var all sync.WaitGroup
	written, read := 0, 0
	all.Go(func() {
		for working.Err() == nil {
			if err := worker.ProduceSync(working, &kgo.Record{Value: []byte("value")}).FirstErr(); err == nil {
				written++
			} else if working.Err() == nil {
				failed("produce", err)
			}
		}
	})
	all.Go(func() {
		for working.Err() == nil {
			got := worker.PollFetches(working)
			if working.Err() != nil {
				return
			}
			got.EachError(func(t string, p int32, err error) { failed(fmt.Sprintf("fetch %s-%d", t, p), err) })
			read += got.NumRecords()
			if err := worker.CommitUncommittedOffsets(working); err == nil {
				w.commits++
			} else if working.Err() == nil {
				failed("commit", err)
			}
		}
	})
	for i := range creations {
		began := time.Now()
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, fmt.Sprintf("topic-%d", i)); err != nil {
			failed("create a topic", err)
		}
		w.created = append(w.created, time.Since(began))
		select {
		case <-time.After(duration/creations - time.Since(began)):
		case <-ctx.Done():
			return w, ctx.Err()
		}
	}
	all.Wait()
	w.records = min(written, read)
	if w.records == 0 || w.commits == 0 {
		failed("work", fmt.Errorf("%d records were written, %d read, %d commits made", written, read, w.commits))
	}
	return w, ctx.Err()
}

// leaderEpoch asks for the term of the metadata log's leader.
func leaderEpoch(ctx context.Context, bootstrap []string) (int32, error) {
	k, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.RetryTimeout(2*time.Minute), patient)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = "__cluster_metadata"
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("DescribeQuorum names no partition")
	}
	p := resp.Topics[0].Partitions[0]
	return p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)
}
