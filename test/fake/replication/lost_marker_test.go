package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// An unclean election keeps the records of a transaction and loses its abort marker.
func TestALostMarkerCommitsNothing(t *testing.T) {
	testcluster.SkipShort(t)
	for name, tc := range map[string]struct {
		versions *kversion.Versions
		commits  bool        // the producer commits although its write was rejected
		then     func(*shop) // runs once the ISR is complete again
	}{
		"version 1": {versions: kversion.V3_7_0()},
		"version 1, a restart": {versions: kversion.V3_7_0(), then: func(s *shop) {
			s.Node(3).Kill()
			s.Node(3).Start()
		}},
		"version 1, a move": {versions: kversion.V3_7_0(), then: func(s *shop) {
			s.place(1, 2)
		}},
		"version 2":           {versions: kversion.Stable()},
		"version 2, a commit": {versions: kversion.Stable(), commits: true},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, 1, map[string]*string{"min.insync.replicas": new("1")}, func(s *shop) {
				must := func(err error) {
					if s.T.Helper(); err != nil {
						s.T.Fatal(err)
					}
				}
				s.place(2, 3)
				k := s.Client("writer", kgo.TransactionalID("writer"), kgo.MaxVersions(tc.versions))
				defer k.Close()
				write := func(value string) error {
					must(k.BeginTransaction())
					return k.ProduceSync(s.Ctx, &kgo.Record{Topic: orders, Value: []byte(value)}).FirstErr()
				}
				must(write("aborted"))
				must(s.Node(3).Stop())
				must(k.EndTransaction(s.Ctx, kgo.TryAbort))
				time.Sleep(time.Second)
				must(s.Node(2).Stop())
				s.Node(3).Start()
				time.Sleep(5 * time.Second)
				must(s.elect(0))
				s.await("node 3 leads", func(p kadm.PartitionDetail) bool { return p.Leader == 3 })
				if tc.then != nil {
					s.Node(2).Start()
					s.await("node 2 is in sync", func(p kadm.PartitionDetail) bool { return len(p.ISR) == 2 })
					tc.then(s)
					time.Sleep(5 * time.Second)
				}

				if err := write("rejected"); !errors.Is(err, kerr.InvalidTxnState) {
					s.T.Fatalf("the next transaction's write: error %v, want INVALID_TXN_STATE", err)
				}
				if tc.commits {
					described, err := s.Admin.DescribeTransactions(s.Ctx, "writer")
					must(err)
					d := described["writer"]
					req := &kmsg.EndTxnRequest{TransactionalID: "writer", ProducerID: d.ProducerID, ProducerEpoch: d.ProducerEpoch, Commit: true}
					resp, err := req.RequestWith(s.Ctx, s.Kafka)
					must(err)
					must(kerr.ErrorForCode(resp.ErrorCode))
					must(s.Kafka.ProduceSync(s.Ctx, &kgo.Record{Topic: orders, Value: []byte("visible")}).FirstErr())
				} else {
					must(k.EndTransaction(s.Ctx, kgo.TryAbort))
					must(write("visible"))
					must(k.EndTransaction(s.Ctx, kgo.TryCommit))
				}

				reader := s.Client("reader", kgo.ConsumeTopics(orders), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
				defer reader.Close()
				fetches := reader.PollRecords(s.Ctx, 1)
				must(fetches.Err())
				if got := string(fetches.Records()[0].Value); got != "visible" {
					s.T.Errorf("the first committed record is %q", got)
				}

				if tc.then != nil { // the recovery is over, so a transaction survives a leader change
					must(write("before"))
					s.place(1, 3)
					must(s.Node(1).Stop())
					must(k.ProduceSync(s.Ctx, &kgo.Record{Topic: orders, Value: []byte("after")}).FirstErr())
				}
			})
		})
	}
}
