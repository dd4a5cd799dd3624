package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// An idempotent producer loses nothing when it writes to a topic that was created just before, although several of its requests are in
// flight and the leader has only just learned of the topic.
func TestWritingToANewTopicAtOnce(t *testing.T) {
	testcluster.SkipShort(t)
	scenario(t, 3, func(t *testing.T, c *testcluster.Cluster) {
		ctx, cancel := withTimeout(5 * time.Minute)
		defer cancel()
		k := c.Client(clientHost, kgo.ProducerLinger(0))
		defer k.Close()
		admin := kadm.NewClient(k)
		var topics []string
		for i := range 200 {
			topic := fmt.Sprint("new-", i)
			topics = append(topics, topic)
			if _, err := admin.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
				t.Fatal(err)
			}
			for n := range 5 {
				k.Produce(ctx, &kgo.Record{Topic: topic, Value: fmt.Append(nil, n)}, func(r *kgo.Record, err error) {
					if err != nil || r.Offset != int64(n) {
						t.Errorf("%s: record %d is at offset %d: %v", topic, n, r.Offset, err)
					}
				})
				time.Sleep(4 * time.Millisecond)
			}
		}
		if err := k.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		checkEnds(ctx, t, admin, topics)
	})
}

// checkEnds checks that every topic has five records.
func checkEnds(ctx context.Context, t *testing.T, admin *kadm.Client, topics []string) {
	t.Helper()
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range topics {
		if end, _ := ends.Lookup(topic, 0); end.Offset != 5 {
			t.Errorf("%s has %d records, want 5", topic, end.Offset)
		}
	}
}
