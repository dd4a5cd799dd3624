package clients

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/harness/kafka"
)

// outage is how long after its timestamp a record fails. ShareWorker.java has the same value.
const outage = 30 * time.Second

// TestBackoffOutlastsAnOutage has Java's and franz-go's share consumers release every record for 30 seconds.
func TestBackoffOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	const java, franz, limit = "explicit-batch_optimized", "franz-go", 5
	q := newQueueFixture(t, 1, []string{java, franz},
		"share.retry.backoff.ms=5000", fmt.Sprint("share.delivery.count.limit=", limit), "share.record.lock.duration.ms=30000")
	stop := startMemberProcess(t, javaCommand(context.Background(), t, kafka.Clients, "ShareWorker", q.Bootstrap()[0], queueTopic, java),
		memberSpec{got: func(r record) { q.add(r.value) }})
	q.consumeThroughOutage(franz)
	q.produce(&kgo.Record{Topic: queueTopic, Value: []byte("accept")})
	q.await("both groups to consume", q.drained)

	var jobs []*kgo.Record
	for i := range 20 * queuePartitions {
		jobs = append(jobs, &kgo.Record{Topic: queueTopic, Partition: int32(i % queuePartitions), Value: []byte("outage")})
	}
	q.produce(jobs...)
	time.Sleep(outage)
	q.await("lag 0", q.drained)
	stop()
	q.readDeadLetters()
	for _, group := range q.groups {
		for _, r := range jobs {
			deliveries, accepted := q.count(group, "deliver", r), q.count(group, "accept", r)
			if letters := q.count(group, "dead-letter", r); deliveries < 2 || deliveries >= limit || accepted != 1 || letters != 0 {
				t.Errorf("%s: offset %d of partition %d has %d deliveries, %d acceptances and %d dead letters",
					group, r.Offset, r.Partition, deliveries, accepted, letters)
			}
		}
	}
}

// consumeThroughOutage runs a franz-go consumer that acts like ShareWorker.java until the test ends.
func (q *queueFixture) consumeThroughOutage(group string) {
	k, err := kgo.NewClient(kgo.SeedBrokers(q.Bootstrap()...), kgo.ShareGroup(group), kgo.ConsumeTopics(queueTopic),
		kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		q.t.Fatal(err)
	}
	var polling sync.WaitGroup
	q.t.Cleanup(k.Close)
	q.t.Cleanup(polling.Wait)
	polling.Go(func() {
		for ctx := q.t.Context(); ctx.Err() == nil; {
			for r := range k.PollFetches(ctx).RecordsAll() {
				q.add(fmt.Sprintf("%s deliver %d %d", group, r.Partition, r.Offset))
				if string(r.Value) == "outage" && time.Since(r.Timestamp) < outage {
					r.Ack(kgo.AckRelease)
					continue
				}
				q.add(fmt.Sprintf("%s accept %d %d", group, r.Partition, r.Offset))
				r.Ack(kgo.AckAccept)
			}
		}
	})
}
