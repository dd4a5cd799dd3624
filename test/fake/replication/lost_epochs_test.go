package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// commitOnce starts a producer with a fixed transactional id, commits one record, and returns its producer id.
func (s *shop) commitOnce(versions *kversion.Versions, value string) int64 {
	s.T.Helper()
	k := s.NewClient(kgo.TransactionalID("writer"), kgo.MaxVersions(versions))
	defer k.Close()
	s.Must(k.BeginTransaction())
	r := &kgo.Record{Topic: orders, Value: []byte(value)}
	s.Must(k.ProduceSync(s.Ctx, r).FirstErr())
	s.Must(k.EndTransaction(s.Ctx, kgo.TryCommit))
	return r.ProducerID
}

// An unclean election in __transaction_state loses the start of a producer. If the next producer got the same epoch, the
// leader would drop its first batch as a retry, or fence it.
func TestLostProducerEpochsAreNotReused(t *testing.T) {
	testcluster.SkipShort(t)
	const states = metadata.TransactionStateTopic
	for name, versions := range map[string]*kversion.Versions{"version 1": kversion.V3_7_0(), "version 2": kversion.Stable()} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T) {
				s := newShop(t, testcluster.Options{Nodes: 3, Timeout: 5 * time.Minute, Properties: map[string]string{
					"transaction.state.log.num.partitions": "1", "transaction.state.log.replication.factor": "2",
					"transaction.state.log.min.isr": "1",
				}}, 1)
				s.open(s.Nodes, map[string]*string{"min.insync.replicas": new("1")})
				s.commitOnce(versions, "first")
				state := func(img *metadata.Image) *metadata.Partition { return img.Partition(img.TopicByName(states).ID, 0) }
				replicas := state(s.Image()).Replicas
				complete, stale := s.Node(replicas[0]), s.Node(replicas[1])
				s.Must(stale.Stop())
				s.commitOnce(versions, "second")
				s.Await("the commit is complete", func() bool {
					described, err := s.Admin.DescribeTransactions(s.Ctx, "writer")
					return err == nil && described["writer"].State == "CompleteCommit"
				})
				s.Must(complete.Stop())
				stale.Start()
				s.Await("the stale replica leads", func() bool {
					_, _ = s.Admin.ElectLeaders(s.Ctx, kadm.ElectLiveReplica, kadm.TopicsSet{states: {0: {}}})
					img := s.Image()
					return img.TopicByName(states) != nil && state(img).Leader == replicas[1]
				})
				s.StartAll()

				s.commitOnce(versions, "third")
				s.Produce(orders, 0, "last")
				reader := s.NewClient(kgo.ConsumeTopics(orders), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
				var got []string
				for !slices.Contains(got, "last") {
					fetches := reader.PollFetches(s.Ctx)
					s.Must(fetches.Err())
					fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
				}
				if want := []string{"first", "second", "third", "last"}; !slices.Equal(got, want) {
					t.Errorf("the committed records are %q, want %q", got, want)
				}
				if !s.Image().NoOldProducerIDs() {
					t.Error("a mirror would now require a restart of the producers")
				}
			})
		})
	}
}

func TestAnAcceptedLossReplacesProducerIDsOnce(t *testing.T) {
	testcluster.SkipShort(t)
	testcluster.Run(t, func(t *testing.T) {
		s := newShop(t, testcluster.Options{Properties: map[string]string{"transaction.state.log.num.partitions": "1"}}, 1)
		s.open(s.Nodes, nil)
		node := s.Nodes[0]
		before := s.commitOnce(kversion.Stable(), "first")
		s.Must(node.Stop())
		s.Must(datadir.MarkTransactionsLost(node.Files(), "/data"))
		s.StartAll()
		after := s.commitOnce(kversion.Stable(), "second")
		s.Must(node.Stop())
		s.StartAll()
		if later := s.commitOnce(kversion.Stable(), "third"); after == before || later != after {
			t.Errorf("the producer id is %d before the loss, %d after it, and %d after another restart", before, after, later)
		}
	})
}
