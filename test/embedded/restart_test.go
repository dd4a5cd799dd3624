package embedded

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/chroniktest"
)

// commit writes one record to each of three partitions in a transaction.
func commit(ctx context.Context, client *kgo.Client, value string) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for partition := range int32(3) {
		records = append(records, &kgo.Record{Partition: partition, Value: []byte(value)})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}

func TestTransactionsWhileEachNodeRestarts(t *testing.T) {
	cluster := chroniktest.Start(t, chroniktest.WithNodes(3), chroniktest.WithTopic("orders", 3))
	client := connect(t, cluster, kgo.TransactionalID("checkout"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var (
		ctx       = patient(t)
		want      []string
		finish    atomic.Bool
		committed = make(chan struct{})
		finished  = make(chan error, 1)
	)
	go func() {
		var err error
		for i := 0; err == nil && !finish.Load(); i++ {
			value := fmt.Sprintf("%06d", i)
			want = append(want, value, value, value)
			err = commit(ctx, client, value)
			select {
			case committed <- struct{}{}:
			default:
			}
		}
		finished <- err
	}()
	awaitCommits := func() {
		for range 3 {
			select {
			case <-committed:
			case err := <-finished:
				t.Fatal(err)
			}
		}
	}

	awaitCommits()
	for id := 1; id <= 3; id++ {
		cluster.Stop(id)
		awaitCommits()
		cluster.Restart(id)
	}
	finish.Store(true)
	must(t, <-finished)
	if got := slices.Sorted(slices.Values(consume(t, cluster, len(want)))); !slices.Equal(got, want) {
		t.Errorf("read %v, want %v", got, want)
	}
}

func TestRestartOfAllNodes(t *testing.T) {
	for _, nodes := range []int{1, 2, 4} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			t.Parallel()
			cluster := chroniktest.Start(t, chroniktest.WithNodes(nodes), chroniktest.WithTopic("orders", 1))
			produce(t, connect(t, cluster), "kept")
			for i, addr := range slices.Backward(cluster.Addrs()) {
				cluster.Stop(i + 1)
				if conn, err := net.Dial("tcp", addr); err == nil {
					conn.Close()
					t.Errorf("node %d is stopped, but accepts connections", i+1)
				}
			}
			for id := nodes; id >= 1; id-- {
				cluster.Restart(id)
			}
			if got := consume(t, cluster, 1); !slices.Equal(got, []string{"kept"}) {
				t.Errorf("read %q", got)
			}
		})
	}
}
