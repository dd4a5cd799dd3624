package sim

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/test/harness/history"
)

// awaitCommit waits until a transaction has committed that began after the faults ended. It calls look
// meanwhile, and returns false if look does.
func awaitCommit(t *testing.T, w *history.Workload, healed time.Time, look func() bool) bool {
	for !w.CommittedSince(healed) {
		if time.Since(healed) > writableWithin {
			t.Errorf("no transaction has committed %v after the end of all faults", writableWithin)
			break
		}
		time.Sleep(100 * time.Millisecond)
		if !look() {
			return false
		}
	}
	return true
}

// kafka-transactions asks a broker about every partition of which it has a replica.
func TestEveryReplicaDescribesOpenTransactions(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 3, Rand: rand.New(rand.NewPCG(1, 1)), Properties: map[string]string{"transaction.state.log.num.partitions": "1"},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		k := c.Client(clientHost, kgo.TransactionalID("till"))
		defer k.Close()
		_, err := kadm.NewClient(k).CreateTopic(t.Context(), 1, 3, nil, "payments")
		if err := errors.Join(err, k.BeginTransaction(), k.ProduceSync(t.Context(), &kgo.Record{Topic: "payments"}).FirstErr()); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			req := kmsg.NewPtrDescribeProducersRequest()
			req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "payments", Partitions: []int32{0}}}
			resp, err := req.RequestWith(t.Context(), k.Broker(int(n.ID)))
			if err != nil {
				t.Fatal(err)
			}
			if p := resp.Topics[0].Partitions[0]; len(p.ActiveProducers) != 1 || p.ActiveProducers[0].CurrentTxnStartOffset != 0 {
				t.Errorf("%s returned %+v, want one transaction that starts at offset 0", n.Name, p)
			}
		}
	})
}
