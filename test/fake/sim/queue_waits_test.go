package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/groups"
)

// describe returns the group's lag, and the part of it that is not due yet.
func (q *jobQueue) describe() (any, error) {
	k := q.c.Client(clientHost)
	defer k.Close()
	cl := groups.Client{Kafka: k, Admin: kadm.NewClient(k), AllowPartial: client.AllowPartial}
	list, err := cl.Describe(q.ctx, jobs)
	if err == nil {
		err = cl.AddLag(q.ctx, list)
	}
	if err != nil {
		return nil, err
	}
	return fmt.Sprintf("lag %d, %d waiting.", list[0].Lag, list[0].Waiting.Count()), list[0].Err
}

// So many records fail that the leader writes updates. Then the leader and the coordinators fail over.
func TestRecordsInBackoffSurviveAFailover(t *testing.T) {
	const records, backoff = 6000, 20 * time.Second
	withJobQueue(t, 3, func(q *jobQueue) {
		q.setGroup("share.retry.backoff.ms", fmt.Sprint(backoff.Milliseconds()))
		q.produce(make([]string, records)...)
		k := q.c.Client(clientHost, kgo.ShareGroup(jobs), kgo.ConsumeTopics(jobs), kgo.ShareMaxRecords(200), kgo.ShareMaxRecordsStrict(),
			kgo.FetchMaxWait(time.Second))
		defer k.Close()
		released := map[int64]time.Time{}
		for seen := 0; seen < records; {
			fetches := k.PollFetches(q.ctx)
			q.must(fetches.Err())
			for r := range fetches.RecordsAll() {
				if r.Offset%10 == 0 {
					released[r.Offset] = time.Now()
					r.Ack(kgo.AckRelease)
				}
			}
			k.MarkAcks(kgo.AckAccept)
			q.must(k.FlushAcks(q.ctx))
			seen += fetches.NumRecords()
		}
		q.await("lag 600, 600 waiting.", q.describe)

		for _, n := range q.c.Nodes {
			n.Kill()
		}
		for _, n := range q.c.Nodes {
			n.Start()
		}
		for len(released) > 0 {
			fetches := k.PollFetches(q.ctx)
			q.must(q.ctx.Err())
			for r := range fetches.RecordsAll() {
				if at, waits := released[r.Offset]; !waits || time.Since(at) < backoff || r.DeliveryCount() != 2 {
					q.t.Fatalf("offset %d has delivery %d; it was released at %v", r.Offset, r.DeliveryCount(), at)
				}
				delete(released, r.Offset)
			}
			k.MarkAcks(kgo.AckAccept)
		}
		q.must(k.FlushAcks(q.ctx))

		q.setGroup("share.delivery.delay.ms", "3600000")
		q.produce("later", "later")
		q.await("lag 2, 2 waiting.", q.describe)
	})
}
