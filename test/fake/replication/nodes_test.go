// Package replication runs whole nodes in fake time whose partitions have several replicas.
package replication

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// Each node dies once and returns, while a client writes to partitions with a replica on all of them. What was acknowledged is there once, in order,
// and in the end every replica is in sync.
func TestEachNodeOfReplicatedPartitionsDies(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const topic, partitions = "orders", 3
		c := testcluster.StartFixture(t, testcluster.Options{
			Nodes: 3, Flush: time.Millisecond, RaftWrite: time.Millisecond,
			Properties: map[string]string{"offsets.topic.num.partitions": "4"},
		})
		c.CreateTopic(topic, partitions, 3)
		var acked [partitions][]int
		var longest [partitions]time.Duration // without an acknowledged write
		stop := make(chan struct{})
		var writing sync.WaitGroup
		for p := range partitions {
			writing.Go(func() {
				last := time.Now()
				for n := 0; ; n++ {
					select {
					case <-stop:
						return
					case <-time.After(10 * time.Millisecond):
					}
					r := &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte(strconv.Itoa(n))}
					if err := c.Kafka.ProduceSync(c.Ctx, r).FirstErr(); err != nil {
						t.Errorf("partition %d, record %d: %v", p, n, err)
						return
					}
					acked[p] = append(acked[p], n)
					longest[p] = max(longest[p], time.Since(last))
					last = time.Now()
				}
			})
		}
		for _, n := range c.Nodes {
			time.Sleep(2 * time.Second)
			n.Kill()
			time.Sleep(3 * time.Second)
			c.StartNodes(n)
		}
		time.Sleep(5 * time.Second)
		close(stop)
		writing.Wait()
		t.Logf("%d records; the longest time without an acknowledged write to a partition: %v", len(acked[0])+len(acked[1])+len(acked[2]), longest)

		topics, err := c.Admin.ListTopics(c.Ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range topics[topic].Partitions {
			if len(p.ISR) != 3 || p.Leader < 0 {
				t.Errorf("partition %d: leader %d, ISR %v", p.Partition, p.Leader, p.ISR)
			}
		}
		reader := c.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		var read [partitions][]int
		for p := range partitions {
			for len(read[p]) < len(acked[p]) {
				fetches := reader.PollFetches(c.Ctx)
				if err := fetches.Err(); err != nil {
					t.Fatal(fmt.Errorf("partition %d, %d of %d read: %w", p, len(read[p]), len(acked[p]), err))
				}
				fetches.EachRecord(func(r *kgo.Record) {
					n, _ := strconv.Atoi(string(r.Value))
					read[r.Partition] = append(read[r.Partition], n)
				})
			}
		}
		for p := range partitions {
			if !slices.Equal(read[p], acked[p]) {
				t.Errorf("partition %d: %d records were acknowledged, and others were read: %v", p, len(acked[p]), read[p])
			}
		}
	})
}
