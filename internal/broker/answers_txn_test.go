package broker

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
)

// txnClient is a transactional producer that sends single requests. It repeats those that Kafka asks it to repeat.
type txnClient struct {
	*rawConn
	name string
	txn.Producer
}

// untilSettled repeats a request while the coordinator is starting or completing a transaction.
func untilSettled(request func() int16) int16 {
	busy := []int16{codeCoordinatorLoadInProgress, codeCoordinatorNotAvailable, codeNotCoordinator, codeConcurrentTransactions}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if c := request(); !slices.Contains(busy, c) || time.Now().After(deadline) {
			return c
		}
	}
}

func findCoordinator(c *rawConn, kind int8, key string) int16 {
	return untilSettled(func() int16 {
		return do[*kmsg.FindCoordinatorResponse](c, &kmsg.FindCoordinatorRequest{CoordinatorType: kind, CoordinatorKey: key}, 3).ErrorCode
	})
}

// newTxnClient initializes a transactional id.
func newTxnClient(c *rawConn, id string) txnClient {
	c.t.Helper()
	p := txnClient{c, id, txn.NoProducer}
	if code := cmp.Or(findCoordinator(c, coordinatorOfTransactions, id), p.init(5, 60_000)); code != codeNone {
		c.t.Fatalf("initializing %s: code %d", id, code)
	}
	return p
}

func (p *txnClient) init(version int16, timeoutMillis int32) int16 {
	return untilSettled(func() int16 {
		r := do[*kmsg.InitProducerIDResponse](p.rawConn, &kmsg.InitProducerIDRequest{
			TransactionalID: &p.name, TransactionTimeoutMillis: timeoutMillis, ProducerID: p.ID, ProducerEpoch: p.Epoch,
		}, version)
		if r.ErrorCode == codeNone {
			p.Producer = txn.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}
		}
		return r.ErrorCode
	})
}

// add adds partitions, and returns their codes in the order of their indexes.
func (p txnClient) add(version int16, topic string, partitions ...int32) (codes []int16) {
	untilSettled(func() int16 {
		r := do[*kmsg.AddPartitionsToTxnResponse](p.rawConn, &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}},
		}, version)
		results := r.Topics[0].Partitions
		slices.SortFunc(results, func(a, b kmsg.AddPartitionsToTxnResponseTopicPartition) int {
			return cmp.Compare(a.Partition, b.Partition)
		})
		codes = nil
		for _, result := range results {
			codes = append(codes, result.ErrorCode)
		}
		return codes[0]
	})
	return codes
}

// addAsBroker sends version 5 of AddPartitionsToTxn for one partition.
func (p txnClient) addAsBroker(verifyOnly bool, topic string, partition int32) int16 {
	r := do[*kmsg.AddPartitionsToTxnResponse](p.rawConn, &kmsg.AddPartitionsToTxnRequest{
		Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, VerifyOnly: verifyOnly,
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: topic, Partitions: []int32{partition}}},
		}},
	}, 5)
	return r.Transactions[0].Topics[0].Partitions[0].ErrorCode
}

func (p txnClient) addOffsets(version int16, group string) int16 {
	req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: group}
	return untilSettled(func() int16 { return do[*kmsg.AddOffsetsToTxnResponse](p.rawConn, req, version).ErrorCode })
}

// produce sends one record to partition 0.
func (p txnClient) produce(version int16, topic topicRef, sequence int32) int16 {
	req := produceOf(topic, acksAll, txnBatchOf(p.t, p.ID, p.Epoch, sequence))
	req.TransactionID = &p.name
	return untilSettled(func() int16 { return produceTo(p.rawConn, version, req)[0].ErrorCode })
}

// end ends the transaction, and continues with the epoch in the response.
func (p *txnClient) end(version int16, commit bool) int16 {
	req := &kmsg.EndTxnRequest{TransactionalID: p.name, ProducerID: p.ID, ProducerEpoch: p.Epoch, Commit: commit}
	return untilSettled(func() int16 {
		r := do[*kmsg.EndTxnResponse](p.rawConn, req, version)
		if r.ErrorCode == codeNone && version >= 5 {
			p.Producer = txn.Producer{ID: r.ProducerID, Epoch: r.ProducerEpoch}
		}
		return r.ErrorCode
	})
}

// describe waits until no markers are pending, and returns the code or the state, epoch and partitions.
func (p txnClient) describe() string {
	for {
		d := do[*kmsg.DescribeTransactionsResponse](p.rawConn, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}}, 0).TransactionStates[0]
		if d.ErrorCode != codeNone {
			return fmt.Sprint(d.ErrorCode)
		}
		if d.State != "PrepareCommit" && d.State != "PrepareAbort" {
			partitions := []int32{}
			for _, t := range d.Topics {
				partitions = append(partitions, t.Partitions...)
			}
			slices.Sort(partitions)
			return fmt.Sprint(d.State, "/", d.ProducerEpoch, partitions)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestAnswersOfTransactions(t *testing.T) {
	begin := func(a *asker) (txnClient, topicRef) { return newTxnClient(a.rawConn, a.name()), a.topic(2) }
	checkAnswers(t, []answer{
		{"transaction version 1", func(a *asker) any {
			p, topic := begin(a)
			return []any{
				p.describe(), p.add(3, topic.name, 0, 1), p.produce(11, topic, 0), p.describe(), p.end(4, true), p.describe(),
				p.end(4, true), p.end(4, false), p.add(0, topic.name, 0), p.produce(3, topic, 1), p.end(0, false), p.describe(), p.end(4, true),
			}
		}, "[Empty/0 [] [0 0] 0 Ongoing/0 [0 1] 0 CompleteCommit/0 [] 0 48 [0] 0 0 CompleteAbort/0 [] 48]"},
		{"transaction version 2", func(a *asker) any {
			p, topic := begin(a)
			again, late := p, p
			return []any{
				p.produce(12, topic, 0), p.describe(), p.end(5, true), p.describe(), late.end(5, false), again.end(5, true), again.Epoch,
				late.produce(12, topic, 1), p.produce(13, topic, 0), late.end(5, true), p.end(5, false), p.describe(),
			}
		}, "[0 Ongoing/0 [0] 0 CompleteCommit/1 [] 48 0 1 47 0 90 0 CompleteAbort/2 []]"},
		{"a version 2 transaction ended in version 1", func(a *asker) any {
			p, topic := begin(a)
			return []any{p.produce(12, topic, 0), p.end(4, true), p.describe(), p.end(4, true)}
		}, "[0 0 CompleteCommit/0 [] 0]"},
		{"no transaction to end", func(a *asker) any {
			p, _ := begin(a)
			return []any{p.end(4, true), p.end(4, false), p.end(5, true), p.describe(), p.end(5, false), p.describe(), p.end(5, true)}
		}, "[48 48 48 Empty/0 [] 0 CompleteAbort/1 [] 48]"},
		{"a partition that was not added", func(a *asker) any {
			p, topic := begin(a)
			return []any{p.produce(11, topic, 0), p.add(3, topic.name, 1), p.produce(11, topic, 0), p.produce(10, topic, 0), p.describe()}
		}, "[120 [0] 120 48 Ongoing/0 [1]]"},
		{"a partition that cannot be added", func(a *asker) any {
			p, topic := begin(a)
			return []any{p.add(3, topic.name, 0, 2), p.add(3, topic.name, -1), p.add(3, "no-such-topic", 0), p.add(3, txn.Topic, 0), p.describe()}
		}, "[[55 3] [3] [3] [29] Empty/0 []]"},
		{"a fenced producer", func(a *asker) any {
			p, topic := begin(a)
			findCoordinator(a.rawConn, coordinatorOfGroups, "g")
			successor := newTxnClient(a.rawConn, p.name)
			newTxnClient(a.rawConn, p.name)
			return []any{
				successor.Epoch, p.add(1, topic.name, 0), p.add(2, topic.name, 0), p.addOffsets(1, "g"), p.addOffsets(2, "g"),
				p.end(1, true), p.end(2, true), p.end(5, false), p.init(3, 1000), p.init(4, 1000), p.produce(11, topic, 0), p.produce(12, topic, 0), p.describe(),
			}
		}, "[1 [47] [90] 47 90 47 90 90 47 90 47 47 Empty/2 []]"},
		{"InitProducerId during a transaction", func(a *asker) any {
			p, topic := begin(a)
			return []any{p.produce(12, topic, 0), newTxnClient(a.rawConn, p.name).describe(), p.produce(12, topic, 1), p.end(5, true)}
		}, "[0 Empty/2 [] 47 90]"},
		{"a producer that asks for its next epoch", func(a *asker) any {
			p, _ := begin(a)
			again := p
			return []any{p.init(4, 1000), p.Epoch, again.init(4, 1000), again.Epoch, p.describe()}
		}, "[0 1 0 1 Empty/1 []]"},
		{"an unknown transactional id or producer id", func(a *asker) any {
			p, topic := begin(a)
			noID, noProducer := p, p
			noID.name += "-unknown"
			noProducer.ID += 1000
			untilSettled(func() int16 { return noID.end(4, true) }) // its shard is loaded
			return []any{
				noID.add(3, topic.name, 0), noID.end(5, true), noID.produce(12, topic, 0), noID.describe(),
				noProducer.add(3, topic.name, 0), noProducer.end(5, false), noProducer.produce(11, topic, 0), noProducer.init(4, 1000), p.describe(),
			}
		}, "[[49] 49 49 105 [49] 49 49 90 Empty/0 []]"},
		{"an empty transactional id", func(a *asker) any {
			p, topic := begin(a)
			p.name = ""
			return []any{p.init(4, 1000), p.add(3, topic.name, 0), p.addOffsets(3, "g"), p.end(5, true), p.describe()}
		}, "[42 [42] 42 42 42]"},
		{"a bad transaction timeout", func(a *asker) any {
			p, _ := begin(a)
			return []any{p.init(4, 0), p.init(4, -1), p.init(4, 900_001), p.describe(), p.init(4, 900_000)}
		}, "[50 50 50 Empty/0 [] 0]"},
		{"Produce to the transaction state topic", func(a *asker) any {
			begin(a)
			return a.produce(topicRef{name: txn.Topic}, batchOf(t, nil, "a"))
		}, "[[17 -1 []]]"},
		{"AddPartitionsToTxn of a broker", func(a *asker) any {
			p, topic := begin(a)
			return []any{
				p.addAsBroker(true, topic.name, 0), p.describe(), p.addAsBroker(false, topic.name, 0), p.addAsBroker(true, topic.name, 0),
				p.addAsBroker(true, topic.name, 1), p.addAsBroker(true, topic.name, 2), p.describe(),
			}
		}, "[120 Empty/0 [] 0 0 120 3 Ongoing/0 [0]]"},
		{"filters of ListTransactions", func(a *asker) any {
			p, topic := begin(a)
			newTxnClient(a.rawConn, p.name+"-idle")
			p.add(3, topic.name, 0)
			own := regexp.QuoteMeta(p.name)
			list := func(pattern string, change func(*kmsg.ListTransactionsRequest)) (got []string) {
				req := kmsg.NewPtrListTransactionsRequest()
				req.TransactionalIDPattern = &pattern
				if change != nil {
					change(req)
				}
				var r *kmsg.ListTransactionsResponse
				if code := untilSettled(func() int16 { r = do[*kmsg.ListTransactionsResponse](a.rawConn, req, 2); return r.ErrorCode }); code != codeNone {
					return []string{fmt.Sprint(code)}
				}
				for _, s := range r.TransactionStates {
					got = append(got, s.TransactionState)
				}
				slices.Sort(got)
				return append(got, r.UnknownStateFilters...)
			}
			return []any{
				list(own+".*", nil), list(own, nil), list(own[1:], nil), list("(", nil),
				list(own+".*", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Empty", "ongoing"} }),
				list(own+".*", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Other"} }),
				list(own+".*", func(r *kmsg.ListTransactionsRequest) { r.ProducerIDFilters = []int64{p.ID} }),
				list(own, func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 60_000 }),
			}
		}, "[[Empty Ongoing] [Ongoing] [] [128] [Empty ongoing] [Other] [Ongoing] []]"},
	})
}
