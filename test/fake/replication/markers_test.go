//go:build invariant

package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// A transaction is aborted while the preferred leader is away for longer than delete.retention.ms, so the other replicas
// purge the marker. When that node leads again, the transaction is neither open nor part of the producer's next commit.
func TestAMarkerThatAReplicaHasMissed(t *testing.T) {
	o := testcluster.Options{Properties: map[string]string{
		"log.cleaner.backoff.ms": "300", "log.cleaner.delete.retention.ms": "1000", "log.cleaner.min.cleanable.ratio": "0.01",
		"log.roll.ms": "200", "transaction.state.log.num.partitions": "1", "leader.imbalance.check.interval.seconds": "1",
	}}
	onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, map[string]*string{"cleanup.policy": new("compact")}, "accounts")
		c.Must(err)
		put := func(k *kgo.Client, key string) {
			c.Must(k.ProduceSync(c.Ctx, &kgo.Record{Topic: "accounts", Key: []byte(key), Value: []byte("1")}).FirstErr())
		}
		writer := c.Client("writer", kgo.TransactionalID("writer"), kgo.ProducerLinger(0))
		defer writer.Close()
		c.Must(writer.BeginTransaction())
		put(writer, "aborted")

		replicas := c.partition("accounts").Replicas
		away, stays := c.Node(replicas[0]), c.Node(replicas[1])
		c.Must(away.Stop())
		c.Must(writer.EndTransaction(c.Ctx, kgo.TryAbort))
		c.Must(writer.BeginTransaction())
		put(writer, "committed")
		c.Must(writer.EndTransaction(c.Ctx, kgo.TryCommit))
		for range 8 {
			put(c.Kafka, "busy")
			time.Sleep(500 * time.Millisecond)
		}
		p, err := stays.Node().Replicas().ByName([]byte("accounts"), 0)
		if c.Must(err); p.LocalLog().PurgeOffset() == 0 {
			t.Fatal("the abort marker was not purged")
		}
		away.Start()
		for stays.Node().Image().TopicByName("accounts").Partitions[0].Leader != away.ID {
			c.Must(c.Ctx.Err())
			time.Sleep(100 * time.Millisecond)
		}

		put(c.Kafka, "last")
		reader := c.Client("consumer", kgo.ConsumeTopics("accounts"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		defer reader.Close()
		var keys []string
		for !slices.Contains(keys, "last") {
			fetches := reader.PollFetches(c.Ctx)
			c.Must(fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) { keys = append(keys, string(r.Key)) })
		}
		if want := []string{"committed", "busy", "last"}; !slices.Equal(slices.Compact(keys), want) {
			t.Errorf("the topic has the keys %q, want %q", keys, want)
		}
	})
}
