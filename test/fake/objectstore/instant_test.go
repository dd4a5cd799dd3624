package objectstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// The coordinator of the backups reaches one broker late. Meanwhile, a client could commit many transactions and
// offsets on that broker and another one, whose high watermarks have already been read.
func TestAPointIsOneInstant(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		s := newStore("source")
		c := start(t, setup{store: s, Options: testcluster.Options{Nodes: 3, Properties: map[string]string{
			"offsets.topic.num.partitions": "3", "offsets.topic.replication.factor": "1",
			"transaction.state.log.num.partitions": "3", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
		}}})
		c.CreateTopic("orders", 3, 1)
		c.CreateTopic("events", 3, 1)
		c.backUp()
		status, err := health.BackupStatus(c.Ctx, c.Kafka)
		testcluster.Must(t, err)
		coordinator := c.Node(status.GetCoordinator())
		others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *testcluster.Node) bool { return n == coordinator })
		early, late := others[0].ID, others[1].ID
		partitionOn := func(topic string, node int32) int32 {
			return int32(slices.IndexFunc(c.Image().TopicByName(topic).Partitions, func(p *metadata.Partition) bool { return p.Leader == node }))
		}
		first, second, events := partitionOn("orders", early), partitionOn("orders", late), partitionOn("events", early)
		group := c.nameOn(late, c.Admin.FindGroupCoordinators)
		k := c.NewClient(kgo.TransactionalID(c.nameOn(late, c.Admin.FindTxnCoordinators)))
		transact := func() error {
			if err := k.BeginTransaction(); err != nil {
				return err
			}
			err := k.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Partition: first}, &kgo.Record{Topic: "orders", Partition: second}).FirstErr()
			if err != nil {
				return err
			}
			return k.EndTransaction(c.Ctx, kgo.TryCommit)
		}
		produceAndCommit := func() error {
			r, err := c.Kafka.ProduceSync(c.Ctx, &kgo.Record{Topic: "events", Partition: events}).First()
			if err != nil {
				return err
			}
			var offsets kadm.Offsets
			offsets.AddOffset("events", events, r.Offset+1, -1)
			return c.Admin.CommitAllOffsets(c.Ctx, group, offsets)
		}
		testcluster.Must(t, transact())
		testcluster.Must(t, produceAndCommit())

		c.Slow(coordinator.Name, others[1].Name, 30*time.Millisecond)
		loading, stop := context.WithCancel(c.Ctx)
		var load sync.WaitGroup
		defer load.Wait()
		defer stop()
		for _, step := range []func() error{transact, produceAndCommit} {
			load.Go(func() {
				for loading.Err() == nil {
					if err := step(); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		// A separate client, because the request blocks its connection.
		_, err = backups.Create(c.Ctx, c.NewClient(), func(*adminv1.BackupStatusResponse) {})
		testcluster.Must(t, err)
		stop()
		load.Wait()

		r := start(t, setup{from: s})
		r.awaitRestored()
		if a, b := len(r.read("orders", first)), len(r.read("orders", second)); a != b || a == 0 {
			t.Errorf("one partition has the records of %d transactions, and the other has those of %d", a, b)
		}
		offsets, err := r.Admin.FetchOffsets(r.Ctx, group)
		testcluster.Must(t, err)
		_, end := r.offsets("events", events)
		if o, _ := offsets.Lookup("events", events); o.At <= 0 || o.At > end {
			t.Errorf("the group is at offset %d of a partition that ends at %d", o.At, end)
		}
	})
}

// nameOn returns a group or transactional ID whose coordinator is a given node.
func (c *cluster) nameOn(node int32, find func(context.Context, ...string) kadm.FindCoordinatorResponses) (name string) {
	c.T.Helper()
	attempts := 0
	wait.For(c.T, fmt.Sprint("a coordinator on node ", node), func() error {
		attempts++
		name = fmt.Sprint("id-", attempts)
		if found := find(c.Ctx, name)[name]; found.Err != nil || found.NodeID != node {
			return fmt.Errorf("got %+v", found)
		}
		return nil
	})
	return name
}
