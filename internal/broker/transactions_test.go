package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	txnv1 "github.com/chronik-stream/chronik/proto/txn/v1"
)

// noPeers is the binding.Peers of a box, whose other brokers do not run.
type noPeers struct{}

func (noPeers) Call(context.Context, int32, *txnv1.Request) ([]*txnv1.Result, error) {
	return nil, errors.New("no route to the node")
}
func (noPeers) Retain(func(int32) bool) {}
func (noPeers) Close()                  {}

// stable returns the last stable offset and the high watermark of partition 0.
func (b *box) stable(topic topicRef) []int64 {
	b.t.Helper()
	synctest.Wait()
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.SessionEpoch, req.MaxBytes = 1, -1, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic.name, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	p := do[*kmsg.FetchResponse](b.dial(), req, 12).Topics[0].Partitions[0]
	return []int64{p.LastStableOffset, p.HighWatermark}
}

func TestTransactionsNeedTheirFeature(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, c := topicRef{"t", b.topic("t", 1)}, b.dial()
		advertised := func() (keys []int16, level int16) {
			resp := do[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1"}, 4)
			for _, k := range resp.ApiKeys {
				if name := apiName(k.ApiKey); strings.Contains(name, "Txn") || strings.Contains(name, "Transactions") {
					keys = append(keys, k.ApiKey)
				}
			}
			for _, f := range resp.FinalizedFeatures {
				if f.Name == metadata.TransactionVersion {
					level = f.MaxVersionLevel
				}
			}
			slices.Sort(keys)
			return keys, level
		}
		wantEqual(t, "a new cluster", fmt.Sprint(advertised()), "[24 25 26 27 28 65 66] 2")

		b.ctl.apply(metadata.FeatureRecord(metadata.TransactionVersion, 0))
		wantEqual(t, "level 0", fmt.Sprint(advertised()), "[] 0")
		found := do[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{CoordinatorType: coordinatorOfTransactions, CoordinatorKey: "app"}, 3)
		if why := orNullText(found.ErrorMessage); found.ErrorCode != codeClusterAuthorizationFailed || !strings.Contains(why, "cluster upgrade") {
			t.Errorf("FindCoordinator: code %d: %s", found.ErrorCode, why)
		}
		p := txnClient{c, "app", txn.Producer{ID: 1}}
		wantEqual(t, "requests", []any{p.init(4, 1000), p.add(3, "t", 0), p.addOffsets(3, "g"), p.end(5, true), p.describe()}, "[42 [35] 35 35 35]")
		if code := p.produce(12, topic, 0); code == codeNone {
			t.Error("a transactional batch was accepted")
		}
		create := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(txn.Topic)}}}
		do[*kmsg.MetadataResponse](c, create, 12)
		wantEqual(t, "topics", b.ctl.Image().TopicCount(), 1)
	})
}

func TestTransactionStateTopic(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		newTxnClient(b.dial(), "app")
		want := map[string]string{
			"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": "104857600", "write.caching": "false",
			"unclean.leader.election.enable": "false", "min.insync.replicas": "1",
		}
		wantEqual(t, "configs", b.ctl.Image().TopicByName(txn.Topic).Configs, want)
	}, func(b *box) { b.txns.MinISR = 1 })
}

func TestTransactionsSurviveARestart(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := topicRef{"t", b.topic("t", 1)}
		committed, abandoned := newTxnClient(b.dial(), "committed"), newTxnClient(b.dial(), "abandoned")
		wantEqual(t, "produce", []any{committed.produce(12, topic, 0), abandoned.produce(12, topic, 0)}, "[0 0]")
		time.Sleep(40 * time.Second)
		b.clock.Add(40 * time.Second)
		b.stop()
		b.start()
		committed.rawConn, abandoned.rawConn = b.dial(), b.dial()
		wantEqual(t, "commit", []any{committed.end(5, true), b.stable(topic)}, "[0 [1 3]]")
		time.Sleep(19 * time.Second)
		wantEqual(t, "before the timeout", abandoned.describe(), "Ongoing/0 [0]")
		time.Sleep(2 * time.Second)
		wantEqual(t, "after it", []any{abandoned.describe(), b.stable(topic), abandoned.end(5, true)}, "[CompleteAbort/1 [] [4 4] 90]")
		wantEqual(t, "the producer recovers", []any{abandoned.end(5, false), abandoned.produce(12, topic, 0)}, "[0 0]")
	})
}

func TestADeletedPartitionNeedsNoMarker(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		kept, deleted := topicRef{"kept", b.topic("kept", 1)}, topicRef{"deleted", b.topic("deleted", 1)}
		p := newTxnClient(b.dial(), "app")
		wantEqual(t, "produce", []any{p.produce(12, kept, 0), p.produce(12, deleted, 0)}, "[0 0]")
		do[*kmsg.DeleteTopicsResponse](p.rawConn, &kmsg.DeleteTopicsRequest{TopicNames: []string{"deleted"}, TimeoutMillis: 1000}, 5)
		wantEqual(t, "commit", []any{p.end(5, true), b.stable(kept)}, "[0 [2 2]]")
		wantEqual(t, "state", p.describe(), "CompleteCommit/1 []")
	})
}

func TestMarkersAreRetriedUntilWritten(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, p := topicRef{"t", b.topic("t", 1)}, newTxnClient(b.dial(), "app")
		b.ctl.addBroker(2)
		b.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: &clusterv1.CreateTopics{
			Topics: []*clusterv1.CreateTopics_Topic{{Name: "far", NumPartitions: 2, ReplicationFactor: 1}},
		}}})
		wantEqual(t, "transaction", []any{p.add(3, "far", 0, 1), p.produce(12, topic, 0), p.end(5, true)}, "[[0 0] 0 0]")

		began := time.Now()
		next := do[*kmsg.EndTxnResponse](p.rawConn, &kmsg.EndTxnRequest{TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch}, 5)
		wantEqual(t, "the next request", []any{next.ErrorCode, time.Since(began)}, []any{codeConcurrentTransactions, 3 * time.Second})
		wantEqual(t, "one marker on the reachable partition", b.stable(topic), "[2 2]")
		do[*kmsg.DeleteTopicsResponse](p.rawConn, &kmsg.DeleteTopicsRequest{TopicNames: []string{"far"}, TimeoutMillis: 1000}, 5)
		wantEqual(t, "state", p.describe(), "CompleteCommit/1 []")
	})
}

// The coordinator would take a topic that it does not know for deleted, and skip its marker.
func TestVerificationNeedsTheTopicID(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.topic("t", 1)
		p := newTxnClient(b.dial(), "app")
		results := b.broker.opts.TxnCoordinator.Serve(t.Context(), &txnv1.Request{
			ProducerId: p.ID, Version2: true, Partitions: []*txnv1.Partition{{TopicId: []byte{1}}},
			Kind: &txnv1.Request_Verify{Verify: &txnv1.Verify{TransactionalId: []byte(p.name)}},
		})
		wantEqual(t, "result", []any{results[0].GetStatus(), p.describe()}, []any{txnv1.Status_STATUS_UNAVAILABLE, "Empty/0 []"})
	})
}

// In version 1 a marker that was delayed past an election would end the producer's next transaction.
func TestMarkerOfAnotherLeaderEpochIsRejected(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, p := topicRef{"t", b.topic("t", 1)}, newTxnClient(b.dial(), "app")
		wantEqual(t, "transaction", []any{p.add(3, "t", 0), p.produce(11, topic, 0)}, "[[0] 0]")
		before := b.ctl.Image().Partition(topic.id, 0).LeaderEpoch
		b.stop()
		b.start()
		results := b.broker.opts.TxnCoordinator.Serve(t.Context(), &txnv1.Request{
			ProducerId: p.ID, Partitions: []*txnv1.Partition{{TopicId: topic.id[:], LeaderEpoch: before}},
			Kind: &txnv1.Request_WriteMarkers{WriteMarkers: &txnv1.WriteMarkers{Commit: true}},
		})
		wantEqual(t, "result", []any{results[0].GetStatus(), b.stable(topic)}, []any{txnv1.Status_STATUS_UNAVAILABLE, "[0 1]"})
	})
}

// An operator's marker may have fenced the producer or the coordinator on a partition.
func TestMarkersThatAPartitionRejects(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		for want, m := range map[string]replica.Marker{
			"[2 2]": {ProducerEpoch: 5},
			"[3 3]": {CoordinatorEpoch: 1000}, // the coordinator overrides it with its own marker
		} {
			name := fmt.Sprint("t", m.ProducerEpoch)
			topic, p := topicRef{name, b.topic(name, 1)}, newTxnClient(b.dial(), name)
			wantEqual(t, "produce", p.produce(12, topic, 0), codeNone)
			m.ProducerID = p.ID
			b.broker.opts.TxnCoordinator.WriteMarkers(t.Context(), []replica.MarkerWrite{{Partition: b.firstPartition(topic), Marker: m}})
			wantEqual(t, "abort", p.end(5, false), codeNone)
			time.Sleep(time.Second)
			md, err := b.broker.opts.TxnCoordinator.Describe(t.Context(), p.name)
			wantEqual(t, "state", []any{md.State, err, b.stable(topic)}, []any{"CompleteAbort", nil, want})
		}
	})
}

func TestTransactionMetrics(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		metrics := func() (values []float64) {
			synctest.Wait()
			families, err := b.reg.Gather()
			b.must(err)
			for _, name := range []string{"ids", "open_transactions", "oldest_open_seconds", "timeouts_total"} {
				for _, f := range families {
					if m := f.GetMetric()[0]; f.GetName() == "chronik_txn_"+name {
						values = append(values, m.GetGauge().GetValue()+m.GetCounter().GetValue())
					}
				}
			}
			return values
		}
		topic := topicRef{"t", b.topic("t", 1)}
		newTxnClient(b.dial(), "idle")
		for _, id := range []string{"first", "second"} {
			wantEqual(t, "produce", newTxnClient(b.dial(), id).produce(12, topic, 0), codeNone)
			time.Sleep(25 * time.Second)
		}
		wantEqual(t, "two open transactions", metrics(), "[3 2 50 0]")
		time.Sleep(25 * time.Second)
		wantEqual(t, "after a timeout", metrics(), "[3 1 50 1]")
		time.Sleep(25 * time.Second)
		wantEqual(t, "after both", metrics(), "[3 0 0 2]")
	})
}

func TestVerificationCanBeDisabledForVersion1(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic, p := topicRef{"t", b.topic("t", 1)}, newTxnClient(b.dial(), "app")
		stray := p
		stray.ID++
		wantEqual(t, "produce", []any{stray.produce(12, topic, 0), p.produce(11, topic, 0), p.describe()}, "[49 0 Empty/0 []]")
	}, func(b *box) { b.txns.Verifies = func() bool { return false } })
}

func TestInventedTransactionalIDsStayWithinTheLimit(t *testing.T) {
	const limit = 64 << 10
	inBox(t, func(t *testing.T, b *box) {
		topic, regular := topicRef{"t", b.topic("t", 1)}, newTxnClient(b.dial(), "regular")
		invent := func(prefix string) (accepted int) {
			for i := range 500 {
				// All ids have one length, so that none fits into the room that was too small for another.
				id := fmt.Sprintf("%s%03d", prefix, i)
				req := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 1000}
				switch code := do[*kmsg.InitProducerIDResponse](regular.rawConn, req, 2).ErrorCode; code {
				case codeNone:
					accepted++
				case codeCoordinatorLoadInProgress:
				default:
					t.Fatalf("%s: code %d", id, code)
				}
			}
			return accepted
		}
		synctest.Wait() // A shard that is still loading answers like a full one.
		first := invent("a-")
		if first < 100 || first > 200 {
			t.Fatalf("%d ids were accepted", first)
		}
		wantEqual(t, "an existing id", []any{regular.produce(12, topic, 0), regular.end(5, true)}, "[0 0]")
		time.Sleep(59 * time.Minute)
		regular.rawConn = b.dial()
		wantEqual(t, "accepted within the hour", invent("b-"), 0)
		wantEqual(t, "it stays in use", regular.end(5, false), codeNone)
		time.Sleep(2 * time.Minute)
		if again := invent("c-"); again < first-5 || again > first+5 {
			t.Errorf("%d ids replaced the %d idle ones", again, first)
		}
		wantEqual(t, "and is kept", regular.describe(), "CompleteAbort/2 []")
	}, func(b *box) { b.txns.Bytes = limit })
}
