package backup

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/ops/health"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// The coordinator of the backups reaches one broker late. Meanwhile, a client could commit many transactions and
// offsets on that broker and another one, whose high watermarks have already been read.
func TestAPointIsOneInstant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore("source")
		c := start(t, setup{store: s, Options: testcluster.Options{Nodes: 3, Properties: map[string]string{
			"offsets.topic.num.partitions": "3", "offsets.topic.replication.factor": "1",
			"transaction.state.log.num.partitions": "3", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		}}})
		c.createTopic("orders", 3, 1)
		c.backUp()
		status, err := health.BackupStatus(c.ctx, c.kafka)
		must(t, err)
		coordinator := c.Node(status.GetCoordinator())
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *testcluster.Node) bool { return n == coordinator })
		early, late := others[0].ID, others[1].ID
		partitionOn := map[int32]int32{}
		for _, p := range c.image().TopicByName("orders").Partitions {
			partitionOn[p.Leader] = p.Index
		}
		group := c.nameOn(late, c.admin.FindGroupCoordinators)
		k := c.newClient(kgo.TransactionalID(c.nameOn(late, c.admin.FindTxnCoordinators)))
		transact := func() error {
			first, second := &kgo.Record{Topic: "orders", Partition: partitionOn[early]}, &kgo.Record{Topic: "orders", Partition: partitionOn[late]}
			if err := k.BeginTransaction(); err != nil {
				return err
			}
			if err := k.ProduceSync(c.ctx, first, second).FirstErr(); err != nil {
				return err
			}
			if err := k.EndTransaction(c.ctx, kgo.TryCommit); err != nil {
				return err
			}
			var offsets kadm.Offsets
			offsets.AddOffset("orders", first.Partition, first.Offset+1, -1)
			return c.admin.CommitAllOffsets(c.ctx, group, offsets)
		}
		must(t, transact())

		c.Slow(coordinator.Name, others[1].Name, 30*time.Millisecond)
		loading, stop := context.WithCancel(c.ctx)
		var load sync.WaitGroup
		load.Go(func() {
			for loading.Err() == nil {
				if err := transact(); err != nil {
					t.Error(err)
					return
				}
			}
		})
		defer load.Wait()
		defer stop()
		c.backUp()
		stop()
		load.Wait()

		r := start(t, setup{from: s})
		r.awaitRestored()
		if a, b := len(r.read("orders", partitionOn[early])), len(r.read("orders", partitionOn[late])); a != b || a == 0 {
			t.Errorf("one partition has the records of %d transactions, and the other has those of %d", a, b)
		}
		offsets, err := r.admin.FetchOffsets(r.ctx, group)
		must(t, err)
		_, end := r.offsets("orders", partitionOn[early])
		if o, _ := offsets.Lookup("orders", partitionOn[early]); o.At <= 0 || o.At > end {
			t.Errorf("the group is at offset %d of a partition that ends at %d", o.At, end)
		}
	})
}

// nameOn returns a group or transactional ID whose coordinator is a given node.
func (c *cluster) nameOn(node int32, find func(context.Context, ...string) kadm.FindCoordinatorResponses) (name string) {
	c.t.Helper()
	attempts := 0
	wait.For(c.t, fmt.Sprint("a coordinator on node ", node), func() error {
		attempts++
		name = fmt.Sprint("id-", attempts)
		if found := find(c.ctx, name)[name]; found.Err != nil || found.NodeID != node {
			return fmt.Errorf("got %+v", found)
		}
		return nil
	})
	return name
}
