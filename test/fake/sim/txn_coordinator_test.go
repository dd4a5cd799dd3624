package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/vnet"
)

// ledger is a transactional producer on a topic that has one partition on each of three nodes.
type ledger struct {
	t   *testing.T
	ctx context.Context //nolint:containedctx // the test's deadline
	c   *testcluster.Cluster
	k   *kgo.Client
}

const ledgerName = "ledger" // of the topic and of the transactional id

func withLedger(t *testing.T, replicas int16, test func(l *ledger), opts ...kgo.Opt) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 3, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond,
			Properties: map[string]string{"transaction.state.log.num.partitions": "2"},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "formation")
		ctx, cancel := withTimeout(2 * time.Minute)
		defer cancel()
		l := &ledger{t, ctx, c, c.Client(clientHost, append(opts, kgo.TransactionalID(ledgerName), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)}
		defer l.k.Close()
		_, err := kadm.NewClient(l.k).CreateTopic(ctx, 3, replicas, nil, ledgerName)
		l.must(err)
		test(l)
	})
}

func (l *ledger) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// write starts a transaction with a value on each of the partitions.
func (l *ledger) write(value string, partitions ...int32) {
	l.t.Helper()
	l.must(l.k.BeginTransaction())
	var records []*kgo.Record
	for _, p := range partitions {
		records = append(records, &kgo.Record{Topic: ledgerName, Partition: p, Value: []byte(value)})
	}
	l.must(l.k.ProduceSync(l.ctx, records...).FirstErr())
}

func (l *ledger) end(commit kgo.TransactionEndTry) {
	l.t.Helper()
	l.must(l.k.EndTransaction(l.ctx, commit))
}

// wantCommitted checks the first records that a read_committed consumer gets from each partition.
func (l *ledger) wantCommitted(want ...string) {
	l.t.Helper()
	k := l.c.Client(clientHost, kgo.ConsumeTopics(ledgerName), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer k.Close()
	got := make([][]string, 3)
	for l.ctx.Err() == nil && slices.ContainsFunc(got, func(values []string) bool { return len(values) < len(want) }) {
		k.PollFetches(l.ctx).EachRecord(func(r *kgo.Record) { got[r.Partition] = append(got[r.Partition], string(r.Value)) })
	}
	for p, values := range got {
		if !slices.Equal(values, want) {
			l.t.Errorf("partition %d has %q, want %q", p, values, want)
		}
	}
}

func (l *ledger) coordinator() *testcluster.Node {
	topic := l.c.Nodes[0].Node().Image().TopicByName(metadata.TransactionStateTopic)
	return l.c.Nodes[topic.Partitions[coordinator.PartitionFor(ledgerName, int32(len(topic.Partitions)))].Leader-1]
}

func TestTransactionsAcrossNodes(t *testing.T) {
	for version, opts := range map[int][]kgo.Opt{1: {kgo.MaxVersions(kversion.V3_7_0())}, 2: nil} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			withLedger(t, 3, func(l *ledger) {
				l.write("a", 0, 1, 2)
				l.end(kgo.TryCommit)
				l.write("aborted", 0, 1, 2)
				l.end(kgo.TryAbort)
				l.write("b", 0, 1, 2)
				l.end(kgo.TryCommit)
				l.wantCommitted("a", "b")
				if _, epoch, _ := l.k.ProducerID(l.ctx); int(epoch) != 3*(version-1) {
					l.t.Errorf("the producer has epoch %d", epoch)
				}
				l.must(l.c.Stop())
			}, opts...)
		})
	}
}

// One leader is down, so its marker is pending when the coordinator loses power.
func TestSuccessorWritesPendingMarkers(t *testing.T) {
	withLedger(t, 1, func(l *ledger) {
		l.write("a", 0, 1, 2)
		first := l.coordinator()
		away := l.c.Nodes[first.ID%3]
		away.Kill()
		l.end(kgo.TryCommit)
		first.PowerLoss()
		time.Sleep(time.Second)
		away.Start()
		time.Sleep(10 * time.Second)
		first.Start()
		l.wantCommitted("a")
	})
}

// The coordinator reaches the client and nobody else. A commit that it acknowledged would be lost.
func TestCommitWaitsForTheReplicatedDecision(t *testing.T) {
	withLedger(t, 3, func(l *ledger) {
		l.write("a", 0, 1, 2)
		first := l.coordinator()
		for _, other := range l.c.Nodes {
			if other != first {
				l.c.Net.Between(first.Name, other.Name, vnet.Cut)
			}
		}
		l.end(kgo.TryCommit)
		first.PowerLoss()
		l.wantCommitted("a")
	})
}

// A transaction of one record takes four sequential flushes: Ongoing together with the previous Complete, the record,
// the decision, and the marker.
func TestFlushesOfBackToBackTransactions(t *testing.T) {
	withLedger(t, 3, func(l *ledger) {
		appends := func() (n float64) {
			families, err := l.coordinator().Series().Gather()
			l.must(err)
			for _, f := range families {
				for _, m := range f.GetMetric() {
					if f.GetName() == "chronik_coordinator_appends_total" {
						n += m.GetCounter().GetValue()
					}
				}
			}
			return n
		}
		l.write("first", 0)
		before, began := appends(), time.Now()
		const transactions = 20
		for range transactions {
			l.end(kgo.TryCommit)
			l.write("next", 0)
		}
		l.t.Logf("a transaction takes %v with flushes of 1 ms", time.Since(began)/transactions)
		if got := appends() - before; got != 2*transactions {
			l.t.Errorf("%d transactions took %v appends to %s", transactions, got, metadata.TransactionStateTopic)
		}
	})
}
