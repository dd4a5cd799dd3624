//go:build invariant

package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// A key and a group are deleted while the preferred leader of their partitions is away for longer than
// delete.retention.ms. Neither returns when that node leads again.
func TestDeletionsThatAReplicaHasMissed(t *testing.T) {
	o := testcluster.Options{Properties: map[string]string{
		"log.cleaner.backoff.ms": "300", "log.cleaner.delete.retention.ms": "1000", "log.cleaner.min.cleanable.ratio": "0.01",
		"log.roll.ms": "200", "offsets.topic.num.partitions": "1", "leader.imbalance.check.interval.seconds": "1",
	}}
	onThreeNodes(t, o, func(t *testing.T, c *clientCluster) {
		put := func(key string, value []byte) {
			c.Must(c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "accounts", Key: []byte(key), Value: value}).FirstErr())
		}
		commit := func(name string) {
			var offsets kadm.Offsets
			offsets.AddOffset("accounts", 0, 1, -1)
			c.Must(c.Admin.CommitAllOffsets(c.Ctx, name, offsets))
		}
		_, err := c.Admin.CreateTopic(c.Ctx, 1, 3, map[string]*string{"cleanup.policy": new("compact")}, "accounts")
		c.Must(err)
		for _, name := range []string{"closed", "open"} {
			put(name, []byte("1"))
			commit(name)
		}
		image := c.Nodes[0].Node().Image()
		replicas := image.TopicByName(group.Topic).Partitions[0].Replicas
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign("accounts", 0, replicas)
		_, err = c.Admin.AlterPartitionAssignments(c.Ctx, move)
		c.Must(err)

		away, stays := c.Nodes[replicas[0]-1], c.Nodes[replicas[1]-1]
		c.Must(away.Stop())
		operator := c.Client("operator", kgo.SeedBrokers(stays.Addr())) // the first client has cached the stopped coordinator
		defer operator.Close()
		c.Admin = kadm.NewClient(operator)
		put("closed", nil)
		_, err = c.Admin.DeleteGroup(c.Ctx, "closed")
		c.Must(err)
		for range 8 {
			put("busy", []byte("1"))
			commit("busy")
			time.Sleep(500 * time.Millisecond)
		}
		for _, topic := range []string{"accounts", group.Topic} {
			p, err := stays.Node().Replicas().ByName([]byte(topic), 0)
			if c.Must(err); p.LocalLog().PurgeOffset() == 0 {
				t.Fatalf("%s still has its tombstone", topic)
			}
		}
		away.Start()
		for _, topic := range []string{"accounts", group.Topic} {
			for stays.Node().Image().TopicByName(topic).Partitions[0].Leader != away.ID {
				c.Must(c.Ctx.Err())
				time.Sleep(100 * time.Millisecond)
			}
		}

		put("last", []byte("1"))
		reader := c.Client("consumer", kgo.ConsumeTopics("accounts"))
		defer reader.Close()
		var keys []string
		for !slices.Contains(keys, "last") {
			fetches := reader.PollFetches(c.Ctx)
			c.Must(fetches.Err())
			fetches.EachRecord(func(r *kgo.Record) { keys = append(keys, string(r.Key)) })
		}
		if want := []string{"open", "busy", "last"}; !slices.Equal(slices.Compact(keys), want) {
			t.Errorf("the topic has the keys %q, want %q", keys, want)
		}
		for name, want := range map[string]int{"closed": 0, "open": 1} {
			offsets, err := c.Admin.FetchOffsets(c.Ctx, name)
			if c.Must(err); len(offsets) != want {
				t.Errorf("group %s has the offsets %v", name, offsets)
			}
		}
	})
}
