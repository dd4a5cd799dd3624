package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/wire"
)

func readCommitted(q *kmsg.FetchRequest) { q.IsolationLevel = 1 }

// fetchSummary describes the only partition of a fetch response.
func fetchSummary(t *testing.T, resp kmsg.Response) string {
	t.Helper()
	p := one(t, fetchedParts(resp.(*kmsg.FetchResponse)))
	aborted := "null"
	if p.AbortedTransactions != nil {
		var list []string
		for _, a := range p.AbortedTransactions {
			list = append(list, fmt.Sprint(a.ProducerID, "@", a.FirstOffset))
		}
		aborted = fmt.Sprint(list)
	}
	return fmt.Sprintf("code=%d hw=%d lso=%d batches=%v aborted=%s", p.ErrorCode, p.HighWatermark, p.LastStableOffset, offsetsOf(t, p.RecordBatches), aborted)
}

func TestIsolationLevels(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 1), b.dial()
		produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)))
		produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 8, 0, 0)))
		coordinator.end(topic, replica.Marker{ProducerID: 7})
		coordinator.end(topic, replica.Marker{ProducerID: 8, Commit: true})
		produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 9, 0, 0)))
		produceTo(c, 11, produceOf(topic, acksAll, batchOf(t, nil, "x", "the latest timestamp")))

		for v := int16(4); v <= 18; v++ {
			for want, req := range map[string]*kmsg.FetchRequest{
				"batches=[0 1 2 3] aborted=[7@0]":    fetchOf(topic, 0, readCommitted),
				"batches=[3] aborted=[]":             fetchOf(topic, 3, readCommitted),
				"batches=[] aborted=[]":              fetchOf(topic, 5, readCommitted),
				"batches=[0 1 2 3 4 5] aborted=null": fetchOf(topic, 0),
			} {
				wantEqual(t, fmt.Sprint("version ", v), fetchSummary(t, c.send(req, v)()), "code=0 hw=7 lso=4 "+want)
			}
		}
		for timestamp, want := range map[int64][2]int64{latestTimestamp: {7, 4}, batchTime: {0, 0}, batchTime + 1: {6, -1}, -3: {6, -1}} {
			for level := range int8(2) {
				req := listOf(topic.name)
				req.IsolationLevel, req.Topics[0].Partitions[0].Timestamp = level, timestamp
				p := do[*kmsg.ListOffsetsResponse](c, req, 11).Topics[0].Partitions[0]
				wantEqual(t, fmt.Sprint("timestamp ", timestamp, ", isolation level ", level), []any{p.ErrorCode, p.Offset}, []any{0, want[level]})
			}
		}
	})
}

// The marker alone is smaller than the fetch's minimum, but it releases enough records.
func TestAMarkerWakesACommittedFetch(t *testing.T) {
	for _, sessionEpoch := range []int32{-1, 0} {
		for _, fetchFirst := range []bool{false, true} {
			inBox(t, func(t *testing.T, b *box) {
				coordinator, topic, c, consumer := b.scriptCoordinator(), b.topicOf("t", 1), b.dial(), b.dial()
				req := fetchOf(topic, 0, readCommitted, func(q *kmsg.FetchRequest) { q.SessionEpoch = sessionEpoch })
				if id := do[*kmsg.FetchResponse](consumer, req, 12).SessionID; id != 0 {
					req.SessionID, req.SessionEpoch, req.Topics = id, 1, nil
				}
				req.MinBytes, req.MaxWaitMillis = 1000, 30_000
				var response func() kmsg.Response
				if fetchFirst {
					response = consumer.send(req, 12)
					b.settle()
				}
				produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)))
				produceTo(c, 11, produceOf(topic, acksAll, batchOf(t, nil, strings.Repeat("x", 1000))))
				if !fetchFirst {
					response = consumer.send(req, 12)
				}
				wantEqual(t, "the fetch waits", consumer.silent(), true)
				began := time.Now()
				coordinator.end(topic, replica.Marker{ProducerID: 7})
				wantEqual(t, "response", fetchSummary(t, response()), "code=0 hw=3 lso=3 batches=[0 1 2] aborted=[7@0]")
				wantEqual(t, "fake time until the response", time.Since(began), time.Duration(0))
			})
		}
	}
}

func TestOpenTransactionsAreReported(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		coordinator, topic, c := b.scriptCoordinator(), b.topicOf("t", 1), b.dial()
		expect := func(want string) {
			t.Helper()
			families, err := b.reg.Gather()
			b.must(err)
			gauges := map[string]float64{}
			for _, f := range families {
				gauges[strings.TrimPrefix(f.GetName(), "chronik_replica_")] = f.GetMetric()[0].GetGauge().GetValue()
			}
			got := fmt.Sprintf("open=%v overdue=%v age=%v lag=%v", gauges["open_transaction_partitions"], gauges["overdue_transaction_partitions"],
				gauges["oldest_transaction_age_seconds"], gauges["last_stable_offset_lag"])
			req := listOf(topic.name)
			req.UnknownTags.Set(wire.TagOverdueTransaction, []byte{})
			do[*kmsg.ListOffsetsResponse](c, req, 11).Topics[0].Partitions[0].UnknownTags.Each(func(_ uint32, p []byte) {
				first, age, _ := wire.OverdueTransaction(p)
				got += fmt.Sprint(" from ", first, " for ", age)
			})
			wantEqual(t, "state", got, want)
		}
		produceTo(c, 11, produceOf(topic, acksAll, batchOf(t, nil, "x")))
		expect("open=0 overdue=0 age=0 lag=0")
		b.clock.Add(time.Minute) // the age does not depend on the records' timestamps
		produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 7, 0, 0)))
		b.clock.Add(time.Minute)
		produceTo(c, 11, txnProduceOf(topic, txnBatchOf(t, 7, 0, 1)))
		expect("open=1 overdue=0 age=60 lag=2")
		b.clock.Add(29 * time.Minute)
		expect("open=1 overdue=1 age=1800 lag=2 from 1 for 30m0s")
		coordinator.end(topic, replica.Marker{ProducerID: 7})
		expect("open=0 overdue=0 age=0 lag=0")
	})
}
